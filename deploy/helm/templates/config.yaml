# The configuration of the pods that mount it. docs/reference/configuration.md lists every key.
apiVersion: v1
kind: ConfigMap
metadata:
  name: cloakroom
  namespace: {{ toYaml .Release.Namespace }}
data:
  node.yaml: |
    {{- include "cloakroom.sharedConfig" . | nindent 4 | replace "\n    \n" "\n\n" }}
