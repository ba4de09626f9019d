# docs/operate/kubernetes.md explains the first start.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cloakroom
  namespace: cloakroom
  labels: { app.kubernetes.io/name: cloakroom }
spec:
  serviceName: cloakroom-nodes
  replicas: 3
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
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # A node takes up to 150 seconds to hand over its data and finish its requests.
      terminationGracePeriodSeconds: 180
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise each mount opens every file to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: cloakroom }
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: cloakroom }
      containers:
        - name: cloakroom
          image: cloakroom:VERSION # replace this with the image in your registry
          # With an empty volume, a node waits for `node init` or `node join`.
          command: [/usr/bin/cloakroom-node]
          args: [--wait, --quiet, --config, /etc/cloakroom/node.yaml]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
          ports:
            - { name: api, containerPort: 8200 }
            - { name: operator, containerPort: 8201 }
            - { name: cluster, containerPort: 8202 }
          # The node sizes itself by the memory limit. With an equal request, it gets no swap.
          resources:
            requests: { cpu: 500m, memory: 2Gi }
            limits: { memory: 2Gi }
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
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/cloakroom }
            - { name: config, mountPath: /etc/cloakroom, readOnly: true }
            - { name: run, mountPath: /run/cloakroom }
      volumes:
        - name: config
          configMap: { name: cloakroom }
        - name: run
          emptyDir: { medium: Memory, sizeLimit: 1Mi }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
