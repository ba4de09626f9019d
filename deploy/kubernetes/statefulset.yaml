# Rendered from the chart in deploy/helm.
# docs/operate/kubernetes.md explains the first start.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cloakroom
  namespace: cloakroom
  labels: { app.kubernetes.io/name: cloakroom }
spec:
  serviceName: cloakroom-nodes
  # Applying this file undoes a `kubectl scale`. Drain and remove a node before you lower the number.
  replicas: 3
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  # After a power cut, no pod becomes ready alone. So all must start together.
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  # A margin for DNS caches. Safety rests on the readiness probe, because drains
  # ignore this value, and so do updates of parallel pods in Kubernetes 1.30.
  minReadySeconds: 30
  selector:
    matchLabels: { app.kubernetes.io/name: cloakroom }
  template:
    metadata:
      labels: { app.kubernetes.io/name: cloakroom }
      annotations:
        checksum/config: a770288a8466b6264d5b86dae4948007c689dde30efb7caf08aedd6d4ac48481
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
      # A node takes up to 150 seconds to hand over its data and finish its requests.
      terminationGracePeriodSeconds: 180
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/name: cloakroom
            topologyKey: kubernetes.io/hostname
      topologySpreadConstraints:
        - labelSelector:
            matchLabels:
              app.kubernetes.io/name: cloakroom
          maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
      containers:
        - name: cloakroom
          image: cloakroom:VERSION
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          # With an empty volume, a node waits for `node init`, or for a join token under its name in the Secret cloakroom-join.
          command: [/usr/bin/cloakroom-node]
          args: [--wait, --quiet, --config, /etc/cloakroom/node.yaml, --join-token-file, "/run/join/$(POD_NAME)"]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # Kubernetes copies this label from the machine. Where it does not, the variable is empty.
            - name: CLOAKROOM_NODE_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
          ports:
            - { name: api, containerPort: 8200 }
            - { name: operator, containerPort: 8201 }
            - { name: cluster, containerPort: 8202 }
          # The node sizes itself by the memory limit. With an equal request, it gets no swap.
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 2Gi
          # An empty or sealed node is alive. A restart would make it forget its shares.
          livenessProbe:
            httpGet: { scheme: HTTPS, port: operator, path: /livez }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 12
          # Kubernetes stops the next pod when this one is ready, so its replicas must vote and be indexed by then.
          readinessProbe:
            httpGet: { scheme: HTTPS, port: operator, path: "/readyz?caught-up" }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          # The Service needs a moment to stop sending new connections.
          lifecycle:
            preStop: { sleep: { seconds: 5 } }
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - { name: data, mountPath: /var/lib/cloakroom }
            - { name: config, mountPath: /etc/cloakroom, readOnly: true }
            - { name: run, mountPath: /run/cloakroom }
            - { name: join, mountPath: /run/join, readOnly: true }
      volumes:
        - name: config
          configMap: { name: cloakroom }
        - name: run
          emptyDir: { medium: Memory, sizeLimit: 1Mi }
        - name: join
          secret: { secretName: cloakroom-join, optional: true, defaultMode: 288 } # 0440
  # Kubernetes refuses any change here, so the claims get no label with a version.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
