# Rendered from the chart in deploy/helm.
# The configuration of the pods that mount it. docs/reference/configuration.md lists every key.
apiVersion: v1
kind: ConfigMap
metadata:
  name: cloakroom
  namespace: cloakroom
data:
  node.yaml: |
    node:
      name: !env "${POD_NAME}"
      # The top of a volume belongs to root. This folder is the node's own.
      data: /var/lib/cloakroom/node

    cluster:
      # A pod keeps this name when its IP address changes.
      advertise: !env "${POD_NAME}.cloakroom-nodes.${POD_NAMESPACE}.svc:8202"
      # How long a node may be down and still get the keys without a custodian. Choose it before
      # `node init`: afterwards it can only be lowered.
      # handover_window: 10m

    api:
      listen: 0.0.0.0:8200
      advertise: !env "${POD_NAME}.cloakroom-nodes.${POD_NAMESPACE}.svc:8200"
      tls: internal
      # The names of the three Services.
      names: !env "cloakroom-api cloakroom-api.${POD_NAMESPACE} cloakroom-api.${POD_NAMESPACE}.svc cloakroom-api.${POD_NAMESPACE}.svc.cluster.local
        cloakroom-nodes cloakroom-nodes.${POD_NAMESPACE} cloakroom-nodes.${POD_NAMESPACE}.svc cloakroom-nodes.${POD_NAMESPACE}.svc.cluster.local
        cloakroom cloakroom.${POD_NAMESPACE} cloakroom.${POD_NAMESPACE}.svc cloakroom.${POD_NAMESPACE}.svc.cluster.local"

    operator:
      listen: 0.0.0.0:8201

    audit:
      keep: 20
      max_size: 256MiB

    log:
      format: json

    memory:
      lock: auto
