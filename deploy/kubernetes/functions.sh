# shellcheck shell=bash
# The shell functions of docs/operate/kubernetes.md. Load them into bash with `source`.
# They use keys.txt, init/ and ca.pem in the current folder, and the namespace in CLOAKROOM_NAMESPACE.

in_namespace() { kubectl -n "${CLOAKROOM_NAMESPACE:-cloakroom}" "$@"; }

# await_command COMMAND… repeats a command until it succeeds, by default for about three minutes. It prints only the last errors.
await_command() {
  for _ in $(seq "${attempts:-180}"); do
    "$@" 2>/dev/null && return
    sleep 1
  done
  "$@"
}

# found FLAG… runs `node init` in pod 0, and writes init/ and ca.pem. No other function needs exec.
found() (
  set -o pipefail
  in_pod() { in_namespace exec cloakroom-0 -- cloakroom "$@"; }
  [[ ! -e init ]] || { echo 'init exists, and may hold the only shares of a cluster: keep it, and use another folder' >&2 && exit 1; }
  await_pods cloakroom-0 || exit
  if in_namespace get pods -l app.kubernetes.io/name=cloakroom -o 'jsonpath={..containerStatuses[*].ready}' | grep true >/dev/null; then
    echo 'a node serves already: to add an empty pod, use invite' >&2
    exit 1
  fi
  await_command in_pod version >/dev/null || exit
  mkdir init || exit
  if ! in_pod node init --config /etc/cloakroom/node.yaml --tar "$@" | tar -xf - -C init; then
    rmdir init
    exit 1
  fi
  in_pod health --node --wait && in_pod nodes ca >ca.pem
)

forward() { exec kubectl -n "${CLOAKROOM_NAMESPACE:-cloakroom}" port-forward --address 127.0.0.1 "$@" 2>&1 </dev/null; }

# keep_forwarding POD PORTS… forwards the ports again once its input has ended, as after a restart of the pod.
keep_forwarding() {
  trap 'kill $!; exit' TERM
  while read -r _; do :; done
  for _ in $(seq 600); do
    forward "$@" &
    wait $! || true
    sleep 1 &
    wait $!
  done
}

# pod_name POD prints cloakroom-0 for 0, cloakroom-0 or pod/cloakroom-0.
pod_name() {
  local name=${1##*/}
  echo "cloakroom-${name#cloakroom-}"
}

# ck N ARG… runs your own cloakroom against pod N, through ports that are forwarded for this command.
ck() (
  pod=$(pod_name "$1")
  exec 3< <(forward "$pod" :8200 :8201)
  started=("$!")
  ports=()
  while ((${#ports[@]} < 2)); do
    read -r line <&3 || exit 3
    if [[ $line =~ ^Forwarding\ from\ 127.0.0.1:([0-9]+) ]]; then
      ports+=("${BASH_REMATCH[1]}")
    else
      echo "$line" >&2
    fi
  done
  keep_forwarding "$pod" "${ports[0]}:8200" "${ports[1]}:8201" <&3 >/dev/null 2>&1 &
  started=("$!" "${started[@]}")
  # Set the trap after the last job has started. A job that is killed just after its fork would run the trap too.
  trap 'kill "${started[@]}" 2>/dev/null || true' EXIT
  export CLOAKROOM_ADDR=https://localhost:${ports[0]} CLOAKROOM_OPERATOR_ADDR=localhost:${ports[1]}
  if [[ " $* " != *' --fingerprint'* ]]; then # otherwise the caller says whom to trust
    export CLOAKROOM_CACERT=ca.pem
  fi
  cloakroom "${@:2}"
)

# key_fingerprint prints the fingerprint of the first certificate in its input.
key_fingerprint() (
  set -o pipefail
  hash=$(openssl x509 -noout -pubkey | openssl pkey -pubin -outform DER | openssl dgst -sha256 -binary | openssl base64) || exit
  echo "sha256:$hash" | tr '+/' '-_' | tr -d =
)

has_secret() { [[ -f init/$1.age ]] || { echo "this folder has no init/$1.age: name a role, such as operator or custodian-1" >&2 && false; }; }

# show NAME decrypts a share or a token.
show() { has_secret "$1" && age -d -i keys.txt "init/$1.age"; }

# by ROLE N ARG… is ck with the token of a role.
by() { has_secret "$1.token" && show "$1.token" | ck "${@:2}" --token-file -; }

# ready_pods prints the numbers of the pods that are ready. On a dead machine, only the condition shows that a pod is not.
ready_pods() {
  in_namespace get pods -l app.kubernetes.io/name=cloakroom -o 'jsonpath={range .items[*]}{.metadata.name} {.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}' |
    sed -n 's/^cloakroom-\([0-9]*\) True$/\1/p'
}

# serving_pod prints the number of a pod that is ready.
serving_pod() { ready_pods | grep -m 1 . || { echo 'no pod is ready' >&2 && false; }; }

# own_health POD prints what a pod says about itself. It sends no token, and needs no certificate, which a new pod lacks.
own_health() { ck "$1" health --node --json --fingerprint= --cacert= --timeout 5s </dev/null; }

# answering_pod prints the number of a ready pod that answers. Kubernetes notices a dead machine only after a minute.
answering_pod() {
  local number
  for number in $(ready_pods); do
    if own_health "$number" >/dev/null 2>&1; then
      echo "$number"
      return
    fi
  done
  echo 'no pod is ready' >&2
  false
}

# await_pods POD… fails unless the pods exist within a few seconds.
await_pods() {
  attempts=10 await_command in_namespace get pod "$@" >/dev/null ||
    { echo "the namespace is ${CLOAKROOM_NAMESPACE:-cloakroom}; CLOAKROOM_NAMESPACE names another" >&2 && false; }
}

# invite POD… puts a new join token for each pod into the Secret cloakroom-join.
invite() (
  : "${1:?name the pods, as in: invite cloakroom-3}"
  await_pods "$@" || exit
  at=$(await_command answering_pod) || exit
  for pod; do
    token=$(by operator "$at" join-token create) || exit
    # With a manager for each key, the other keys stay.
    in_namespace create secret generic cloakroom-join --from-file="$pod="<(printf %s "$token") --dry-run=client -o yaml |
      in_namespace apply --server-side --force-conflicts --field-manager="invite-$pod" -f - || exit
  done
  # After a change to a pod, the kubelet updates its Secrets at once, and not within a minute or two.
  in_namespace annotate --overwrite pod "$@" "cloakroom/invited=$(date +%s)" || true
)

# fingerprint POD prints the fingerprint of the key that the pod itself shows, or else the one in its log, which may lack it.
fingerprint() {
  local nobody=sha256:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA # the refusal names the right one
  if [[ $(own_health "$1") == *'"empty"'* ]]; then
    echo "$1 is in no cluster yet, and has no fingerprint" >&2
    return 1
  fi
  { ck "$1" health --node --fingerprint "$nobody" --cacert= --timeout 5s 2>&1 </dev/null || true; } | sed -n 's/.*: it shows \(sha256:[A-Za-z0-9_-]*\).*/\1/p' | grep -m 1 . ||
    in_namespace logs "$(pod_name "$1")" | grep 'node started' | tail -n 1 | grep -o 'sha256:[A-Za-z0-9_-]*' ||
    { echo "$1 cannot be asked, and no fingerprint was found in its log" >&2 && false; }
}

# logged_admission POD is like admission, but reads the pod's log, which may lack the answer.
logged_admission() {
  in_namespace logs "$(pod_name "$1")" | grep -oE 'node started|node ready|this node was removed|this node waits to be admitted' | tail -n 1 | grep -oE 'admitted|ready'
}

# admission POD prints "admitted" if a node waits for that, or "ready" if it has the keys. Otherwise it fails.
admission() {
  local health
  if health=$(own_health "$1"); then
    echo ready
  elif [[ $health == *'"node-waits"'* ]]; then
    echo admitted
  elif [[ $health =~ \"(cut-off|audit-unavailable)\" ]]; then
    echo ready
  elif [[ $health =~ \"(empty|sealed|starting|removed)\" ]] || ! logged_admission "$1"; then
    echo "$1 does not wait for a custodian: invite it, or read its log" >&2
    false
  fi
}

# admit ROLE POD… admits each pod with a custodian's token, as soon as it asks for that.
admit() (
  : "${2:?name a custodian and the pods, as in: admit custodian-1 cloakroom-3}"
  has_secret "$1.token" || exit
  pods=("${@:2}")
  pods=("${pods[@]##*/}")
  await_pods "${pods[@]}" || exit
  for pod in "${pods[@]}"; do
    echo "waiting until $pod asks for a custodian, which it does after invite" >&2
    state=$(await_command admission "$pod") || exit
    if [[ $state == ready ]]; then
      echo "$pod has the keys already"
    else
      key=$(fingerprint "$pod") || exit
      at=$(answering_pod || serving_pod || echo 0)
      by "$1" "$at" nodes admit "$pod" "$key" || exit
    fi
  done
)

# restart_pods restarts one pod after the other, each while the cluster is well. It stops at the first fault.
restart_pods() (
  replicas=$(in_namespace get statefulset cloakroom -o 'jsonpath={.spec.replicas}') || exit
  for ((number = replicas - 1; number >= 0; number--)); do
    by operator "$number" health --wait || exit
    in_namespace delete pod "cloakroom-$number" || exit
    await_pods "cloakroom-$number" || exit
    in_namespace wait --for=condition=Ready --timeout=30m "pod/cloakroom-$number" || exit
    # A pod counts as available once DNS caches have had time to learn its address.
    in_namespace wait --for="jsonpath={.status.availableReplicas}=$replicas" --timeout=5m statefulset/cloakroom || exit
  done
)
