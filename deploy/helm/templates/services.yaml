# The API, with an address for each pod that is ready. So a client can leave a pod that stops answering.
apiVersion: v1
kind: Service
metadata:
  name: cloakroom-api
  namespace: {{ toYaml .Release.Namespace }}
  labels: { app.kubernetes.io/name: cloakroom }
  {{- with get (.Values.serviceAnnotations | default dict) "cloakroom-api" }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  clusterIP: None
  selector: { app.kubernetes.io/name: cloakroom }
  ports:
    - { name: api, port: 8200, targetPort: api }
---
# The API at one address, for callers that cannot choose among several.
apiVersion: v1
kind: Service
metadata:
  name: cloakroom
  namespace: {{ toYaml .Release.Namespace }}
  labels: { app.kubernetes.io/name: cloakroom }
  {{- with get (.Values.serviceAnnotations | default dict) "cloakroom" }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  selector: { app.kubernetes.io/name: cloakroom }
  ports:
    - { name: api, port: 8200, targetPort: api }
---
# A DNS name for each pod. A sealed pod needs its name, because the others bring it the keys.
apiVersion: v1
kind: Service
metadata:
  name: cloakroom-nodes
  namespace: {{ toYaml .Release.Namespace }}
  labels: { app.kubernetes.io/name: cloakroom }
  {{- with get (.Values.serviceAnnotations | default dict) "cloakroom-nodes" }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: cloakroom }
  ports:
    - { name: operator, port: 8201, targetPort: operator }
    - { name: cluster, port: 8202, targetPort: cluster }
