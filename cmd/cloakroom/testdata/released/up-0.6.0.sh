#!/bin/sh
# This script wrote up-0.6.0.tar.gz, with the program of release 0.6.0 on PATH. Never write that file again: for a later
# release, copy the script. The people are invented, and the share and the tokens in the archive protect nothing else.
set -eu
umask 077
out=$PWD/up-0.6.0.tar.gz
mkdir /tmp/up-0.6.0
cd /tmp/up-0.6.0
export HOME=$PWD XDG_CONFIG_HOME=$PWD CLOAKROOM_ADDR=127.0.0.1:7820 CLOAKROOM_OPERATOR_ADDR=127.0.0.1:7821

as() { role=$1; shift; cloakroom "$@" --token-file "my shop/$role.token"; }
login() { echo "{\"name\":\"$1\",\"email\":\"$1@example.org\"}" | as app deposit --issuer https://id.example.org --subject "$1"; }
start() { cloakroom "$@" > banner & node=$!; trap 'kill $node' EXIT; }
stop() { trap - EXIT; kill $node; wait $node; rm -rf banner cloakroom; } # the folder cloakroom has the node's fingerprint
configure() {
	cat <<END
node: {name: $1, data: $2}
api: {listen: "127.0.0.1:7820"}
operator: {listen: "127.0.0.1:7821"}
cluster: {listen: "127.0.0.1:7822", shards: 2}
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
mkdir backups plain
jq -r '.shares[0]' made.json > share
jq -r .operator_token made.json > lost.token
jq -r .access_token made.json > lost-access.token
start node run --config lost.yaml
until cloakroom health --token-file lost.token; do sleep 1; done
cloakroom principals create app --role app --out lost-app.token --token-file lost-access.token
cloakroom backup save backups --max-age 45d --token-file lost.token
stop

# The restore gives that backup an .expires file.
start up 'my shop' --listen $CLOAKROOM_ADDR --memory-lock off --restore backups --share-file share \
	--accept-unknown-erasures --revoke-old-tokens --old-disks-wiped --expire-old-backups \
	--safe --backup-to backups --backup-every 12h --backup-max-age 45d
until grep -qs 'In the same folder' banner; do sleep 1; done
stop
start up 'my shop' --share-file share # the directory records this start
until grep -qs 'In the same folder' banner; do sleep 1; done
as access principals create privacy --action erase,rights --all-fields --all-issuers --purpose any --out 'my shop/privacy.token'

# Second people take the logins and addresses of Ada and Bea, and only Bea gets hers back. Cem's login is blocked.
for name in ada bea; do
	login $name > $name.id
	as app erase --yes --schedule "$(cat $name.id)"
	login $name > $name-second.id
done
as privacy erase --cancel "$(cat ada.id)"
as privacy erase --cancel --take-back "$(cat bea.id)"
login cem > cem.id
as privacy erase --yes --schedule --block-source "$(cat cem.id)"
as privacy erase --pending > pending.json
as backup backup save plain --json | jq -r .cluster > fingerprint # a folder without a maximum age
stop

# A restore on two nodes stops after its first shard. The directory records the absolute path of the backup in the node's folder,
# so that path must be valid wherever a test unpacks the archive.
configure new1 /proc/self/cwd/spread > spread.yaml
cloakroom backup restore plain --config spread.yaml --cluster "$(cat fingerprint)" --nodes 2 --old-disks-wiped
start node run --config spread.yaml
until cloakroom recover --accept-unknown-erasures --share-file share; do sleep 1; done
until as operator health | grep 'loaded 1 of 2 shards'; do sleep 1; done
stop

tar --sort=name --owner=0 --group=0 --numeric-owner -c 'my shop' backups plain spread spread.yaml share fingerprint pending.json *.id |
	gzip -9n > "$out"
