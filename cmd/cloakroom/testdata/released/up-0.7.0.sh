#!/bin/sh
# This script wrote up-0.7.0.tar.gz, with the program of release 0.7.0 on PATH. Never write that file again: for a later
# release, copy the script. The people are invented, and the share and the tokens in the archive protect nothing else.
set -eu
umask 077
out=$PWD/up-0.7.0.tar.gz
mkdir /tmp/up-0.7.0
cd /tmp/up-0.7.0
export HOME=$PWD XDG_CONFIG_HOME=$PWD CLOAKROOM_ADDR=127.0.0.1:24350 CLOAKROOM_OPERATOR_ADDR=127.0.0.1:24351

as() { role=$1; shift; cloakroom "$@" --token-file "my shop/$role.token"; }
start() { cloakroom "$@" > banner & node=$!; trap 'kill $node' EXIT; }
stop() { trap - EXIT; kill $node; wait $node; rm -rf banner cloakroom; } # the folder cloakroom has the node's fingerprint
configure() {
	cat <<END
node: {name: $1, data: $2}
api: {listen: "127.0.0.1:24350"}
operator: {listen: "127.0.0.1:24351"}
cluster: {listen: "127.0.0.1:24352", shards: 2}
memory: {lock: off}
END
}

# The values must not expire while a test reads them.
cat > schema.yaml <<END
fields:
  - {name: name, type: text, purposes: [display], max_retention: 75y}
  - {name: email, type: email, purposes: [login], max_retention: 75y, unique: true}
END

# The first cluster has only two shards, which keeps the tests quick. It leaves one backup.
configure n1 lost > lost.yaml
cloakroom node init --config lost.yaml --schema schema.yaml --single-person --print-secrets --json > made.json
mkdir first backups
jq -r '.shares[0]' made.json > share
jq -r .operator_token made.json > lost.token
jq -r .access_token made.json > lost-access.token
start node run --config lost.yaml
until cloakroom health --token-file lost.token; do sleep 1; done
cloakroom principals create app --role app --out lost-app.token --token-file lost-access.token
cloakroom backup save first --incremental-audit --token-file lost.token
stop

# The restore ends the first audit log with the line audit-lost.
start up 'my shop' --listen $CLOAKROOM_ADDR --memory-lock off --restore first --share-file share \
	--accept-unknown-erasures --revoke-old-tokens --old-disks-wiped --backup-to backups --backup-every 12h --backup-max-age 45d
until grep -qs 'In the same folder' banner && ls backups/*.tar; do sleep 1; done
as access principals create privacy --action erase,rights --all-fields --purpose any --out privacy.token
for name in ada bea cem dan; do
	echo "{\"email\":\"$name@example.org\"}" | as app deposit > $name.id
done
as app resolve --field email --actor staff-1 "$(cat ada.id)"

# Bea and Cem await erasure. The file cursors has the last cursor whose page lists each of them.
for id in $(cat bea.id cem.id); do
	cloakroom erase --yes --schedule $id --token-file privacy.token
	cursor=4096
	for step in 2048 1024 512 256 128 64 32 16 8 4 2 1; do
		page=$(curl -fsS -H "Authorization: Bearer $(cat privacy.token)" "http://$CLOAKROOM_ADDR/v1/erasures?from=$((cursor + step))")
		case $page in *$id*) cursor=$((cursor + step)) ;; esac
	done
	echo $id $cursor >> cursors
done
stop

# Only an -auto.directory.tar knows that Dan is erased. The archive has the backups as they were before the node stopped.
start up 'my shop' --share-file share
until grep -qs 'In the same folder' banner; do sleep 1; done
sleep 10 # the node saves a backup at its start
cloakroom erase --yes "$(cat dan.id)" --token-file privacy.token
until ls backups/*-auto.directory.tar; do sleep 1; done
sleep 5 # and its audit log
cp -a backups saved
stop
rm -r backups
mv saved backups

tar --sort=name --owner=0 --group=0 --numeric-owner -c 'my shop' backups share privacy.token cursors *.id | gzip -9n > "$out"
