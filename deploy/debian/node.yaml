# The configuration of this node. Fill in the two empty values, then check it with
#
#   cloakroom node check-config --config /etc/cloakroom/node.yaml
#
# In /usr/share/doc/cloakroom/docs, operate/production.md explains the first start and
# reference/configuration.md lists every key.

node:
  name: "" # such as n1; unique in the cluster, and permanent
  data: /var/lib/cloakroom

cluster:
  advertise: "" # such as n1.example.org:8202; where the other nodes reach this one
  # How long a node may be down and still get the keys without a custodian. Choose it before
  # `node init`: afterwards it can only be lowered.
  # handover_window: 10m

api:
  listen: 0.0.0.0:8200
  tls: internal
  # names: cloakroom.example.org # the one name of all nodes, which callers use

operator:
  listen: 0.0.0.0:8201

# The node rotates its audit log by itself, and deletes the oldest file beyond these
# 10 GiB. That is a week at 50 requests a second. Export what you must keep longer.
# The copy of another node's log takes as much again.
audit:
  max_size: 256MiB
  keep: 40
