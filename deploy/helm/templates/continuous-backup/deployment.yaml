{{- if .Values.backup.continuous.to }}
{{- $backup := .Values.backup.continuous }}
# Continuous backups to S3. docs/operate/kubernetes.md makes the Secret.
apiVersion: apps/v1
kind: Deployment
metadata: { name: cloakroom-continuous-backup, namespace: {{ toYaml .Release.Namespace }} }
spec:
  strategy: { type: Recreate }
  selector:
    matchLabels: { app.kubernetes.io/name: cloakroom-continuous-backup }
  template:
    metadata:
      labels: { app.kubernetes.io/name: cloakroom-continuous-backup{{ include "cloakroom.podLabels" . }} }
    spec:
      terminationGracePeriodSeconds: 60 # the last backup takes up to 50
      {{- include "cloakroom.backupPod" . | nindent 6 }}
          args: [backup, save, {{ quote $backup.to }}, --every={{ $backup.every }}, --max-age={{ $backup.maxAge }}, --incremental-audit, --token-file, {{ include "cloakroom.backupToken" . }}]
{{- if .Values.networkPolicy }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: cloakroom-continuous-backup, namespace: {{ toYaml .Release.Namespace }} }
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: cloakroom }
  policyTypes: [Ingress]
  ingress:
    - from: [{ podSelector: { matchLabels: { app.kubernetes.io/name: cloakroom-continuous-backup } } }]
      ports: [{ port: 8201 }]
{{- end }}
{{- end }}
