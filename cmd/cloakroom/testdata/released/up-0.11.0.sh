#!/bin/sh
# This script wrote up-0.11.0.tar.gz, with the program of release 0.11.0 on PATH. Never write that file again: for a later
# release, copy the script. The people are invented, and the share and the tokens in the archive protect nothing else.
set -eu
umask 077
out=$PWD/up-0.11.0.tar.gz
mkdir /tmp/up-0.11.0
cd /tmp/up-0.11.0
export HOME=$PWD XDG_CONFIG_HOME=$PWD CLOAKROOM_ADDR=127.0.0.1:24360 CLOAKROOM_OPERATOR_ADDR=127.0.0.1:24361

as() { role=$1; shift; cloakroom "$@" --token-file "my shop/$role.token"; }

# The values must not expire while a test reads them.
cat > schema.yaml <<END
fields:
  - {name: name, type: text, purposes: [display], max_retention: 75y}
  - {name: email, type: email, purposes: [login], max_retention: 75y, unique: true}
END

cloakroom up 'my shop' --listen $CLOAKROOM_ADDR --memory-lock off --schema schema.yaml \
	--memory-only --safe --backup-to backups --backup-every 12h --backup-max-age 45d > banner &
node=$!
trap 'kill $node' EXIT
until grep -qs 'People are only in memory' banner && ls backups/*.tar; do kill -0 $node; sleep 1; done
for name in ada bea; do
	echo "{\"email\":\"$name@example.org\"}" | as app deposit > $name.id
done

# The stop saves the only backup that has both people, and notes in up.json that it is complete.
trap - EXIT
kill $node
wait $node

tar --sort=name --owner=0 --group=0 --numeric-owner -c 'my shop' backups *.id | gzip -9n > "$out"
