# Rendered from the chart in deploy/helm.
# docs/operate/kubernetes.md explains the first start, which makes the Secret.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: gateway
  namespace: cloakroom-gateway
  labels: { app.kubernetes.io/name: cloakroom-gateway }
spec:
  replicas: 2
  strategy: { rollingUpdate: { maxUnavailable: 0 } }
  selector:
    matchLabels: { app.kubernetes.io/name: cloakroom-gateway }
  template:
    metadata:
      labels: { app.kubernetes.io/name: cloakroom-gateway }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: cloakroom-gateway }
      containers:
        - name: gateway
          image: cloakroom:VERSION
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          args: [gateway, run, --config, /etc/cloakroom/pods.yaml]
          env:
            # The image has no CA certificates, and the provider's certificate needs one.
            - { name: SSL_CERT_FILE, value: /etc/cloakroom/provider-ca.pem }
          ports:
            - { name: http, containerPort: 8300 }
            - { name: metrics, containerPort: 8301 }
          # With a request equal to the limit, the pod gets no swap.
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 100m
              memory: 256Mi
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
          secret: { secretName: gateway, defaultMode: 288 } # 0440
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: gateway
  namespace: cloakroom-gateway
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: cloakroom-gateway }
