# Rendered from the chart in deploy/helm.
# The gateway has a namespace of its own, because whoever manages pods beside the nodes can get the cluster's keys.
apiVersion: v1
kind: Namespace
metadata:
  name: cloakroom-gateway
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
  labels:
    cloakroom/api: allow
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
