#!/bin/sh
# This script wrote up-0.5.0.tar.gz, with the program of release 0.5.0 on PATH. Never write that file again: for a later
# release, copy the script. The people are invented, and the share and the tokens in the archive protect nothing else.
set -eu
out=$PWD/up-0.5.0.tar.gz
mkdir /tmp/up-0.5.0
cd /tmp/up-0.5.0
export HOME=$PWD XDG_CONFIG_HOME=$PWD CLOAKROOM_ADDR=127.0.0.1:28200 CLOAKROOM_OPERATOR_ADDR=127.0.0.1:28201

id=00000000-0000-4000-8000-00000000000
as() { role=$1; shift; cloakroom "$@" --token-file "my shop/$role.token"; }
put() { echo "$2" | as app deposit --id "$id$1"; }
save() { as backup backup save backups --max-age 45d; }

# The values must not expire while a test reads them.
cat > schema.yaml <<END
fields:
  - {name: name, type: text, purposes: [display], max_retention: 75y}
  - {name: email, type: email, purposes: [login], max_retention: 75y, unique: true}
  - {name: phone, type: phone, purposes: [contact], max_retention: 75y}
END
cloakroom up 'my shop' --listen $CLOAKROOM_ADDR --memory-lock off --schema schema.yaml \
	--safe --backup-to backups --backup-every 12h --backup-max-age 45d > banner &
up=$!
trap 'kill $up' EXIT
until grep -q 'In the same folder' banner && as backup backup verify backups; do sleep 1; done
as access principals update app --erase-delay 3d --erase-budget 1/24h
as access principals create privacy --action update,erase --all-fields --purpose any --out 'my shop/privacy.token'

put 1 '{"name":"Ada","email":"ada@example.org"}'
put 2 '{"name":"Bea","email":"bea@example.org"}'
put 3 '{"name":"Cem","email":"cem@example.org","phone":"+442079460003"}'
put 4 '{"name":"Dov","email":"dov@example.org"}'
put 5 '{"name":"Eli","email":"eli@example.org"}'
put 6 '{"name":"Fay","email":"fay@example.org"}'
as auditor erase --yes ${id}6
rm backups/*.tar # the backup from the start, which has nobody
save

# Most people change after the first backup, so the second one gives it a .spared file.
from=$(date -u +%Y-%m-%dT%H:%M:%S.%NZ)
put 1 '{"name":"Oops","email":"ada@example.org"}'
put 2 '{"name":"Oops","email":"oops@example.org"}'
as auditor audit query --principal app --changes --from "$from" > changes.csv
as privacy erase --yes --field email --field phone ${id}3
as app erase --yes --schedule ${id}4 > scheduled.json
as auditor erase --yes ${id}5
save

trap - EXIT
kill $up
wait $up
tar --sort=name --owner=0 --group=0 --numeric-owner -c 'my shop' backups changes.csv scheduled.json | gzip -9n > "$out"
