# kubectl applies files in the order of their names, and the namespace must come first.
apiVersion: v1
kind: Namespace
metadata:
  name: cloakroom
  labels:
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
