# Rendered from the chart in deploy/helm.
# A nightly backup to S3. docs/operate/kubernetes.md makes the Secret.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: cloakroom-backup
  namespace: cloakroom
spec:
  schedule: "30 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: 43200
      template:
        metadata:
          # The label of the nodes would put this pod into their Services.
          labels: { app.kubernetes.io/name: cloakroom-backup }
        spec:
          restartPolicy: Never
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
          volumes:
            - { name: secret, secret: { secretName: cloakroom-backup, defaultMode: 288 } } # 0440
            - { name: tmp, emptyDir: { medium: Memory, sizeLimit: 1Mi } }
          containers:
            - name: backup
              image: cloakroom:VERSION
              securityContext:
                allowPrivilegeEscalation: false
                capabilities:
                  drop:
                  - ALL
                readOnlyRootFilesystem: true
              env:
                # A pod's certificate always covers the pod's own name, whatever api.names says.
                - { name: CLOAKROOM_OPERATOR_ADDR, value: "cloakroom-0.cloakroom-nodes.cloakroom.svc:8201,cloakroom-1.cloakroom-nodes.cloakroom.svc:8201,cloakroom-2.cloakroom-nodes.cloakroom.svc:8201" }
                - name: CLOAKROOM_FINGERPRINT # the cluster's
                  value: FINGERPRINT
                - { name: AWS_ENDPOINT_URL, value: "https://s3.example.org" }
                - { name: AWS_CA_BUNDLE, value: /run/backup/ca.pem } # the image has no CA certificates
                - { name: AWS_ACCESS_KEY_ID, valueFrom: { secretKeyRef: { name: cloakroom-backup, key: key-id } } }
                - { name: AWS_SECRET_ACCESS_KEY, valueFrom: { secretKeyRef: { name: cloakroom-backup, key: secret-key } } }
                - { name: XDG_CONFIG_HOME, value: /tmp }
              resources:
                limits:
                  memory: 256Mi
                requests:
                  cpu: 100m
                  memory: 128Mi
              volumeMounts:
                - { name: secret, mountPath: /run/backup, readOnly: true }
                - { name: tmp, mountPath: /tmp }
              args: [backup, save, "s3://backups/cloakroom/", --keep, "14", --incremental-audit, --wait=1h, --token-file, /run/backup/token]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: cloakroom-backup
  namespace: cloakroom
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: cloakroom }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: { app.kubernetes.io/name: cloakroom-backup }
      ports: [{ port: 8201 }]
