# The configuration of all three nodes. docs/reference/configuration.md lists every key.

node:
  name: !env "${NODE_NAME}"
  data: /var/lib/cloakroom/node

cluster:
  advertise: !env "${NODE_NAME}:8202"
  # How long a node may be down and still get the keys without a custodian. Choose it before
  # `node init`: afterwards it can only be lowered.
  # handover_window: 10m

api:
  listen: 0.0.0.0:8200
  advertise: !env "${NODE_NAME}:8200"
  tls: internal
  names: cloakroom # the alias of all three containers

operator:
  listen: 0.0.0.0:8201

memory:
  lock: auto

# The node deletes the oldest file beyond these 2.5 GiB. Export what you must keep longer.
# The copy of another node's log takes as much again.
audit:
  max_size: 256MiB
  keep: 10
