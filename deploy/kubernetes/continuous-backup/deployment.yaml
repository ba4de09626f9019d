# Continuous backups to S3. docs/operate/kubernetes.md says what to fill in, and makes the Secret.
apiVersion: apps/v1
kind: Deployment
metadata: { name: cloakroom-continuous-backup, namespace: cloakroom }
spec:
  strategy: { type: Recreate }
  selector:
    matchLabels: { app.kubernetes.io/name: cloakroom-continuous-backup }
  template:
    metadata:
      labels: { app.kubernetes.io/name: cloakroom-continuous-backup }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60 # the last backup takes up to 50
      securityContext: { runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: backup
          image: cloakroom:VERSION # replace this with the image in your registry
          args: [backup, save, "s3://backups/cloakroom-continuous/", --every=4m, --max-age=30d, --incremental-audit, --token-file, /run/backup/token]
          env:
            - { name: CLOAKROOM_OPERATOR_ADDR, value: "cloakroom-0.cloakroom-nodes.cloakroom.svc:8201,cloakroom-1.cloakroom-nodes.cloakroom.svc:8201,cloakroom-2.cloakroom-nodes.cloakroom.svc:8201" }
            - { name: CLOAKROOM_FINGERPRINT, value: FINGERPRINT } # the cluster's
            - { name: AWS_ENDPOINT_URL, value: "https://s3.example.org" }
            - { name: AWS_CA_BUNDLE, value: /run/backup/ca.pem } # the image has no CA certificates
            - { name: AWS_ACCESS_KEY_ID, valueFrom: { secretKeyRef: { name: cloakroom-backup, key: key-id } } }
            - { name: AWS_SECRET_ACCESS_KEY, valueFrom: { secretKeyRef: { name: cloakroom-backup, key: secret-key } } }
            - { name: XDG_CONFIG_HOME, value: /tmp }
          resources:
            requests: { cpu: 100m, memory: 128Mi }
            limits: { memory: 256Mi } # a backup of more than 140 GiB needs 6Gi
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: secret, mountPath: /run/backup, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: secret, secret: { secretName: cloakroom-backup, defaultMode: 288 } } # 0440
        - { name: tmp, emptyDir: { medium: Memory, sizeLimit: 1Mi } }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: cloakroom-continuous-backup, namespace: cloakroom }
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: cloakroom }
  policyTypes: [Ingress]
  ingress:
    - from: [{ podSelector: { matchLabels: { app.kubernetes.io/name: cloakroom-continuous-backup } } }]
      ports: [{ port: 8201 }]
