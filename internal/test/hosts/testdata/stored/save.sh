#!/bin/bash
# Saves what a release stores, for stored_test.go. The release's own program must be on PATH as cloakroom.
#
#	save.sh 0.12.0              writes 0.12.0.tar.xz: the folders of three nodes, and a backup
#	save.sh 0.11.0 memory-only  writes 0.11.0-memory-only.tar.xz: three memory-only nodes of `up`, and their complete backup
#
# Never write an archive again. The people are invented, and the share and the tokens in an archive protect nothing else.
set -euo pipefail
umask 077
version=$1 kind=${2:-}
minor=$(cut -d. -f2 <<<"$version")
out=$(realpath "$(dirname "$0")")/$version${kind:+-$kind}.tar.xz
[[ ! -e $out ]] || { echo "$out exists" && exit 1; }

# The tests replace this path, and move the nodes to free ports.
home=/tmp/cloakroom-released
mkdir "$home"
cd "$home"
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$home"' EXIT
export HOME=$home XDG_CONFIG_HOME=$home/settings CLOAKROOM_OPERATOR_ADDR=127.0.0.1:7911
api=http://127.0.0.1:7910/v1
id=00000000-0000-4000-8000-00000000000 # without its last digit
declare -A pid

since() { ((minor >= $1)); }
await() {
	for _ in {1..120}; do
		"$@" >await.out 2>&1 && return
		sleep 0.5
	done
	tail await.out ./*.log
	return 1
}
start() {
	cloakroom "${@:2}" >"$1.log" 2>&1 &
	pid[$1]=$!
	await ready "127.0.0.1:79${1#n}0"
}
ready() { curl -fsS "http://$1/readyz" || curl -fsSk "https://$1/readyz"; }
stop() {
	for name; do
		kill "${pid[$name]}"
		wait "${pid[$name]}"
	done
}
as() { cloakroom "${@:2}" --token-file "$1.token"; }
call() { curl -sS --fail-with-body -X "$1" "$api/$2" -H "Authorization: Bearer $(<app.token)" -H 'Content-Type: application/json' ${3:+-d "$3"}; }
login() {
	local method=POST
	if ! since 2; then method=PUT; fi
	call $method subjects/by-source '{"issuer":"https://id.example.org","subject":"'"$1"'","fields":{"name":"'"$1"'"}}' | jq -er .id
}
settled() {
	as operator shards list --json |
		jq -e '[.directory, .shards[]] | all([.members[] | select(.state == "voter" and .alive)] | length == 3)'
}

# No value expires within 75 years.
write_schema() {
	local fields=('"name":"name","type":"text"' '"name":"email","type":"email"')
	if since 3; then
		fields+=('"name":"badge","type":"text","unique":true,"search":"exact"')
		fields+=('"name":"passport","type":"text","protection":"slow"' '"name":"diagnosis","type":"sealed"')
	fi
	if since 4; then fields+=('"name":"handle","type":"text","unique":true,"compare":"canonical"'); fi
	printf '{%s,"purposes":["display"],"max_retention":"657000h"}\n' "${fields[@]}" | jq -s '{fields: .}' >schema.json
}

# init founds a cluster of two shards, which keep the archive small and the tests quick.
init() {
	local mode=continuous
	if ! since 2 || [[ $kind ]]; then mode=none; fi
	for i in 1 2 3; do
		cat >"n$i.yaml" <<-END
			node: { name: n$i, data: n$i }
			api: { listen: "127.0.0.1:79${i}0" }
			operator: { listen: "127.0.0.1:79${i}1" }
			cluster: { listen: "127.0.0.1:79${i}2", shards: 2 }
			recovery: { mode: $mode }
			memory: { limit: 64MiB, lock: off }
		END
	done
	cloakroom node init --config n1.yaml --schema schema.json --single-person --print-secrets --json >made.json
	jq -r '.shares[0]' made.json >share
	jq -r .fingerprint made.json >fingerprint
	for role in operator access auditor; do jq -r ".${role}_token" made.json >"$role.token"; done
	start n1 node run --config n1.yaml
	for name in n2 n3; do
		as operator join-token create --out "$name.join" --fingerprint "$(<fingerprint)"
		start "$name" node run --config "$name.yaml" --join-token-file "$name.join"
	done
}

create_app() {
	local actions=deposit,update,read,resolve,erase flags=(--all-fields --all-issuers)
	if since 2; then
		actions+=,rights
		flags+=(--budget 1000/1h)
	fi
	if since 3; then actions+=,search; fi
	as access principals create app --action "$actions" "${flags[@]}" --out app.token
}

# store uses each kind of stored data that the release has.
store() {
	await call PUT subjects/${id}1 '{"fields":{"name":"Ada","email":"ada@example.org"}}'
	call PUT subjects/${id}2 '{"fields":{"name":"Bea","email":"bea@example.org"}}'
	call PUT subjects/${id}3 '{"fields":{"name":"Cem","email":"cem@example.org"}}'
	call PUT subjects/${id}4 '{"fields":{"name":"Dan","email":"dan@example.org"}}'
	call PATCH subjects/${id}4 '{"fields":{"email":null}}'
	call DELETE subjects/${id}3 >receipt.json
	login eve >eve.id
	if since 2; then call PATCH subjects/${id}2/flags '{"hold":true}'; fi
	if since 3; then
		call PUT subjects/${id}5 '{"fields":{"badge":"Größe-7","passport":"C01X00T47","diagnosis":"'"$(printf 'AQID%.0s' {1..22})"'"}}'
	fi
	if since 4; then call PUT subjects/${id}6 '{"fields":{"handle":"Åsa"}}'; fi
	if since 5; then
		call PUT subjects/${id}7 '{"fields":{"name":"Fay"}}'
		call POST subjects/${id}7/erasure
	fi
	if since 6; then # a second person takes the login gus, and the login hal is blocked
		login gus >gus.id
		call POST "subjects/$(<gus.id)/erasure"
		login gus >gus-second.id
		call POST "subjects/$(login hal)/erasure?block_source=true"
	fi
	for i in 1 2 3; do # so that each node has an audit log
		api=http://127.0.0.1:79${i}0/v1 await call POST resolve '{"ids":["'${id}1'"],"fields":["name"]}'
	done
}

save_nodes() {
	init
	await settled
	create_app
	store
	if since 3; then as operator backup save backup.tar; fi
	stop n3 n2 n1
	files=(n1 n2 n3 share fingerprint receipt.json ./*.token ./*.id)
	if since 3; then files+=(backup.tar); fi
}

# The nodes of `up` have sixteen shards, so the people are in many of them.
save_memory_only() {
	start n1 up n1 --listen 127.0.0.1:7910 --memory-lock off --schema schema.json --memory-only --safe --backup-to backups --backup-max-age 45d
	await grep -q 'In the same folder' n1.log
	cp n1/{app,operator,auditor}.token .
	for i in 2 3; do
		as operator join-token create --out "n$i.join"
		start "n$i" up "n$i" --name "n$i" --advertise 127.0.0.1 --listen "127.0.0.1:79${i}0" --memory-lock off --join-token-file "n$i.join" --safe
	done
	await settled
	for i in {10..49}; do call PUT "subjects/${id%0}$i" '{"fields":{"name":"Person '"$i"'"}}'; done
	as operator backup save backups
	stop n1 n2 n3
	files=(n1 n2 n3 backups ./*.token)
}

write_schema
if [[ $kind ]]; then save_memory_only; else save_nodes; fi
tar --sort=name --owner=0 --group=0 --numeric-owner -c "${files[@]}" | xz >"$out"
chmod 644 "$out"
