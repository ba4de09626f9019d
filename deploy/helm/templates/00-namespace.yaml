{{- if .Values.createNamespace }}
# kubectl applies files in the order of their names, and the namespace must come first.
apiVersion: v1
kind: Namespace
metadata:
  name: {{ toYaml .Release.Namespace }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
  labels:
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
{{- end }}
