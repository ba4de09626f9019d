# docs/operate/kubernetes.md has the steps. The chart founds no cluster and generates no secret.
# Its objects have fixed names, so each release needs a namespace of its own.

image:
  # The image in your registry.
  repository: cloakroom
  # By default, the chart's version.
  tag: ""
  # Names of Secrets. The gateway's namespace needs them too.
  pullSecrets: []

# The number of nodes. Each needs a machine of its own. Drain and remove a node before you lower this.
replicas: 3

# A node sizes itself by the memory limit. With an equal request, it gets no swap.
resources:
  requests: { cpu: 500m, memory: 2Gi }
  limits: { memory: 2Gi }

# Kubernetes refuses to change these after the installation.
storage:
  size: 20Gi
  # By default, the cluster's default StorageClass.
  className: ""

# Gives each node the zone of its machine. Turn it off if all machines are in one zone.
# It needs Kubernetes 1.35, or 1.34 with the feature gate PodTopologyLabelsAdmission.
zones: true

updateStrategy:
  # With OnDelete, a change restarts no node until you run restart_pods. That suits tools that apply the output of `helm template`.
  type: RollingUpdate
# Lets the release with this revision restart the nodes although a machine is dead, or an image seems too old. The refusal names the number.
forceRevision: 0

# These apply to all pods of the chart.
podLabels: {}
# The chart adds what the Pod Security level "restricted" needs. On OpenShift, which chooses the user, set these three to "".
podSecurityContext:
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
containerSecurityContext: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""

# The account of the pods in the release's namespace. They get no token of it. With backup.audience, backups have their own.
serviceAccount:
  create: false
  # By default "cloakroom" if the chart creates it, and otherwise the namespace's default.
  name: ""
  annotations: {}

# Annotations under the name of a Service: cloakroom, cloakroom-api, cloakroom-nodes or gateway.
serviceAnnotations: {}

# These apply to the nodes.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
podAnnotations: {}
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

# Founds the cluster with read replicas. For one that exists, run `cloakroom settings set cluster.read_replicas true`.
readReplicas: false

# Further keys of node.yaml, which docs/reference/configuration.md lists. A change restarts the nodes, one at a time.
config:
  # cluster:
  #   handover_window: 1h
  memory:
    lock: auto
  # The node deletes the oldest file beyond these 5 GiB. Export what you must keep longer.
  # The copy of another node's log takes as much again.
  audit:
    max_size: 256MiB
    keep: 20
  log:
    format: json

# A TLS Secret with your own certificate for the API. By default, the cluster issues one.
tlsSecret: ""
# Further names for the cluster's certificate, beside those of the Services.
apiNames: []
clusterDomain: cluster.local

# A Secret with two shares under the keys 1 and 2, with which the nodes unseal themselves.
sharesSecret: ""

networkPolicy: true
# Where the nodes may fetch the keys of a platform, as in [{ cidr: 192.0.2.1/32, port: 6443 }]. See docs/govern/workloads.md.
# On Cilium, the address of a machine of the cluster, such as the API server's, matches only with its value policyCIDRMatchMode=nodes.
platformEgress: []

# Adds the release's Namespace, for tools that apply the output of `helm template`.
createNamespace: false

# Backups and a restore need the Secret cloakroom-backup, with the keys token, key-id, secret-key and ca.pem.
backup:
  # The cluster's fingerprint, which `cloakroom status` shows.
  fingerprint: ""
  # The audience that `cloakroom platforms list` shows. With it, backups send the JWT of the service account cloakroom-backup.
  audience: ""
  # The S3 service, such as https://s3.example.org.
  endpoint: ""
  # A backup of more than 140 GiB needs a limit of 6Gi.
  resources:
    requests: { cpu: 100m, memory: 128Mi }
    limits: { memory: 256Mi }
  continuous:
    # Turns these backups on, as in s3://backups/cloakroom-continuous/.
    to: ""
    every: 4m
    maxAge: 30d
  nightly:
    # Turns these backups on, as in s3://backups/cloakroom/.
    to: ""
    # By default, backup.endpoint.
    endpoint: ""
    schedule: "30 3 * * *"
    keep: 14

restore:
  # Starts a pod that copies the backups from this S3 folder to the empty volume of pod 0.
  from: ""

# The gateways need the Secret "gateway" in their namespace.
gateway:
  enabled: false
  # By default, the release's namespace with "-gateway".
  namespace: ""
  createNamespace: true
  replicas: 2
  # The text of gateway.yaml. The chart replaces https://localhost:8200 in it with the address of the nodes.
  # Without this value, the gateways read the key pods.yaml of their Secret.
  config: ""
  # With a request equal to the limit, a pod gets no swap.
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 256Mi }

# Adds PodMonitors and the alert rules for the Prometheus Operator.
# They need the Secret cloakroom-prometheus, with the keys token and ca.pem.
prometheus:
  enabled: false
  # The labels by which your Prometheus selects these objects.
  labels: {}
