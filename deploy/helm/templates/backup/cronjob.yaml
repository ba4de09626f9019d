{{- if .Values.backup.nightly.to }}
{{- $nightly := .Values.backup.nightly }}
# A nightly backup to S3. docs/operate/kubernetes.md makes the Secret.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: cloakroom-backup
  namespace: {{ toYaml .Release.Namespace }}
spec:
  schedule: {{ quote $nightly.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: 43200
      template:
        metadata:
          # The label of the nodes would put this pod into their Services.
          labels: { app.kubernetes.io/name: cloakroom-backup{{ include "cloakroom.podLabels" . }} }
        spec:
          restartPolicy: Never
          {{- include "cloakroom.backupPod" (merge (dict "Endpoint" $nightly.endpoint) .) | nindent 10 }}
              args: [backup, save, {{ quote $nightly.to }}, --keep, {{ quote $nightly.keep }}, --incremental-audit, --wait=1h, --token-file, {{ include "cloakroom.backupToken" . }}]
{{- if .Values.networkPolicy }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: cloakroom-backup
  namespace: {{ toYaml .Release.Namespace }}
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: cloakroom }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: { app.kubernetes.io/name: cloakroom-backup }
      ports: [{ port: 8201 }]
{{- end }}
{{- end }}
