{{- include "cloakroom.checkVersions" . -}}
{{- include "cloakroom.checkReplicas" . -}}
{{- include "cloakroom.checkMachines" . -}}
# docs/operate/kubernetes.md explains the first start.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cloakroom
  namespace: {{ toYaml .Release.Namespace }}
  labels: { app.kubernetes.io/name: cloakroom }
spec:
  serviceName: cloakroom-nodes
  # Applying this file undoes a `kubectl scale`. Drain and remove a node before you lower the number.
  replicas: {{ .Values.replicas }}
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  # After a power cut, no pod becomes ready alone. So all must start together.
  podManagementPolicy: Parallel
  updateStrategy: { type: {{ include "cloakroom.updateStrategy" . }} }
  # A margin for DNS caches. Safety rests on the readiness probe, because drains
  # ignore this value, and so do updates of parallel pods in Kubernetes 1.30.
  minReadySeconds: 30
  selector:
    matchLabels: { app.kubernetes.io/name: cloakroom }
  template:
    metadata:
      labels: { app.kubernetes.io/name: cloakroom{{ include "cloakroom.podLabels" . }} }
      annotations:
        checksum/config: {{ include "cloakroom.nodeChecksum" . }}
        # Each pod keeps the configuration that it was created with, so a bad setting stops only the updated pod.
        cloakroom/node.yaml: |
          {{- include "cloakroom.config" . | nindent 10 | replace "\n          \n" "\n\n" }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "cloakroom.nodeSpec" . | nindent 6 }}
  # Kubernetes refuses any change here, so the claims get no label with a version.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: {{ .Values.storage.size }} }
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
