# Rendered from the chart in deploy/helm.
# Copies the newest backups and the audit logs from S3 to the empty volume of pod 0. A node cannot reach S3 itself.
apiVersion: v1
kind: Pod
metadata: { name: cloakroom-restore, namespace: cloakroom }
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
  affinity:
    podAffinity: # only pods on one machine can share the volume
      requiredDuringSchedulingIgnoredDuringExecution:
        - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { statefulset.kubernetes.io/pod-name: cloakroom-0 } } }
  containers:
    - name: restore
      image: cloakroom:VERSION
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
      args:
        - backup
        - restore
        - "s3://backups/cloakroom-continuous/"
        - --config=/etc/cloakroom/node.yaml
        - --cluster
        - FINGERPRINT
      env:
        - { name: POD_NAME, value: cloakroom-0 }
        - { name: POD_NAMESPACE, value: cloakroom }
        - { name: AWS_ENDPOINT_URL, value: "https://s3.example.org" }
        - { name: AWS_CA_BUNDLE, value: /run/backup/ca.pem } # the image has no CA certificates
        - { name: AWS_ACCESS_KEY_ID, valueFrom: { secretKeyRef: { name: cloakroom-backup, key: key-id } } }
        - { name: AWS_SECRET_ACCESS_KEY, valueFrom: { secretKeyRef: { name: cloakroom-backup, key: secret-key } } }
      # It judges by the nodes' limit whether the people fit.
      resources: { requests: { memory: 128Mi }, limits: { memory: 2Gi } }
      volumeMounts:
        - { name: data, mountPath: /var/lib/cloakroom }
        - { name: config, mountPath: /etc/cloakroom, readOnly: true }
        - { name: secret, mountPath: /run/backup, readOnly: true }
  volumes:
    - { name: data, persistentVolumeClaim: { claimName: data-cloakroom-0 } }
    - { name: config, configMap: { name: cloakroom } }
    - { name: secret, secret: { secretName: cloakroom-backup, defaultMode: 288 } } # 0440
