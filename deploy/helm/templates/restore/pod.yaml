{{- if .Values.restore.from }}
# Copies the newest backups and the audit logs from S3 to the empty volume of pod 0. A node cannot reach S3 itself.
apiVersion: v1
kind: Pod
metadata: { name: cloakroom-restore, namespace: {{ toYaml .Release.Namespace }}{{ with .Values.podLabels }}, labels: {{ toJson . }}{{ end }} }
spec:
  restartPolicy: Never
  {{- print (include "cloakroom.pod" .) (include "cloakroom.serviceAccount" .) | nindent 2 }}
  affinity:
    podAffinity: # only pods on one machine can share the volume
      requiredDuringSchedulingIgnoredDuringExecution:
        - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { statefulset.kubernetes.io/pod-name: cloakroom-0 } } }
  containers:
    - name: restore
      {{- include "cloakroom.container" . | nindent 6 }}
      args:
        - backup
        - restore
        - {{ quote .Values.restore.from }}
        - --config=/etc/cloakroom/node.yaml
        - --cluster
        - {{ include "cloakroom.fingerprint" . }}
      env:
        - { name: POD_NAME, value: cloakroom-0 }
        - { name: POD_NAMESPACE, value: {{ toYaml .Release.Namespace }} }
        {{- include "cloakroom.s3Variables" . | nindent 8 }}
      # It judges by the nodes' limit whether the people fit.
      resources: { requests: { memory: 128Mi }, limits: { memory: {{ .Values.resources.limits.memory }} } }
      volumeMounts:
        - { name: data, mountPath: /var/lib/cloakroom }
        - { name: config, mountPath: /etc/cloakroom, readOnly: true }
        - { name: secret, mountPath: /run/backup, readOnly: true }
  volumes:
    - { name: data, persistentVolumeClaim: { claimName: data-cloakroom-0 } }
    - { name: config, configMap: { name: cloakroom } }
    - { name: secret, secret: { secretName: cloakroom-backup, defaultMode: 288 } } # 0440
{{- end }}
