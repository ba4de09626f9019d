{{- if .Values.gateway.enabled }}
# Plain http. Your ingress ends TLS, and sends the host of the gateway's url here.
apiVersion: v1
kind: Service
metadata:
  name: gateway
  namespace: {{ include "cloakroom.gatewayNamespace" . }}
  labels: { app.kubernetes.io/name: cloakroom-gateway }
  {{- with get (.Values.serviceAnnotations | default dict) "gateway" }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  selector: { app.kubernetes.io/name: cloakroom-gateway }
  ports:
    - { name: http, port: 8300, targetPort: http }
{{- if .Values.networkPolicy }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: gateway
  namespace: {{ include "cloakroom.gatewayNamespace" . }}
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: cloakroom-gateway }
  # Egress is open, because a provider may have any address.
  policyTypes: [Ingress]
  ingress:
    # Your ingress.
    - from:
        - namespaceSelector:
            matchLabels: { cloakroom/gateway: allow }
      ports: [{ port: 8300 }]
    # Prometheus.
    - from:
        - namespaceSelector:
            matchLabels: { cloakroom/operator: allow }
      ports: [{ port: 8301 }]
{{- end }}
{{- end }}
