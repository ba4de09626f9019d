{{- if .Values.gateway.enabled }}
# docs/operate/kubernetes.md explains the first start, which makes the Secret.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: gateway
  namespace: {{ include "cloakroom.gatewayNamespace" . }}
  labels: { app.kubernetes.io/name: cloakroom-gateway }
spec:
  replicas: {{ .Values.gateway.replicas }}
  strategy: { rollingUpdate: { maxUnavailable: 0 } }
  selector:
    matchLabels: { app.kubernetes.io/name: cloakroom-gateway }
  template:
    metadata:
      labels: { app.kubernetes.io/name: cloakroom-gateway{{ include "cloakroom.podLabels" . }} }
      {{- with .Values.gateway.config }}
      annotations: { checksum/config: {{ sha256sum . | quote }} }
      {{- end }}
    spec:
      {{- include "cloakroom.pod" . | nindent 6 }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: cloakroom-gateway }
      containers:
        - name: gateway
          {{- include "cloakroom.container" . | nindent 10 }}
          args: [gateway, run, --config, /etc/cloakroom/pods.yaml]
          env:
            # The image has no CA certificates, and the provider's certificate needs one.
            - { name: SSL_CERT_FILE, value: /etc/cloakroom/provider-ca.pem }
          ports:
            - { name: http, containerPort: 8300 }
            - { name: metrics, containerPort: 8301 }
          # With a request equal to the limit, the pod gets no swap.
          resources:
            {{- toYaml .Values.gateway.resources | nindent 12 }}
          livenessProbe:
            httpGet: { scheme: HTTP, port: metrics, path: /livez }
            timeoutSeconds: 5
          # This asks the cluster, and waits up to 7 seconds for it.
          readinessProbe:
            httpGet: { scheme: HTTP, port: metrics, path: /readyz }
            timeoutSeconds: 8
          # The Service needs a moment to stop sending new connections.
          lifecycle:
            preStop: { sleep: { seconds: 5 } }
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - { name: files, mountPath: /etc/cloakroom, readOnly: true }
      volumes:
        - name: files
          {{- if .Values.gateway.config }}
          projected:
            sources: [{ secret: { name: gateway } }, { configMap: { name: gateway } }]
            defaultMode: 288 # 0440
          {{- else }}
          secret: { secretName: gateway, defaultMode: 288 } # 0440
          {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: gateway
  namespace: {{ include "cloakroom.gatewayNamespace" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: cloakroom-gateway }
{{- end }}
