image: { repository: "example.org:5000/cloakroom", tag: 1.2.3, pullSecrets: [pull] }
replicas: 5
resources: { requests: { memory: 8Gi }, limits: { memory: 8Gi } }
storage: { size: 100Gi, className: fast }
nodeSelector: { pool: people }
tolerations: [{ key: people, operator: Exists }]
priorityClassName: high
podAnnotations: { a: b }
readReplicas: true
config:
  cluster: { handover_window: 1h }
  memory: { lock: "off" }
  limits: { connections: 1000000 }
apiNames: [people.example.org]
sharesSecret: shares
gateway:
  config: "cloakroom: { addresses: [https://localhost:8200] }"
prometheus: { enabled: true, labels: { release: monitoring } }
platformEgress: [{ cidr: 192.0.2.1/32, port: 6443 }]
backup: { audience: "cloakroom:0123456789abcdef0123456789abcdef", nightly: { endpoint: "https://second.example.org" } }
podLabels: { team: "007" }
podSecurityContext: { runAsUser: null, runAsGroup: null, fsGroup: null }
containerSecurityContext: { readOnlyRootFilesystem: false }
serviceAccount: { create: true, annotations: { role: people } }
serviceAnnotations:
  cloakroom: { of: cloakroom }
  cloakroom-api: { of: cloakroom-api }
  cloakroom-nodes: { of: cloakroom-nodes }
  gateway: { of: gateway }
extraEnv: [{ name: HTTPS_PROXY, value: "http://proxy.example.org:3128" }]
extraVolumes: [{ name: more, emptyDir: {} }]
extraVolumeMounts: [{ name: more, mountPath: /run/more }]
updateStrategy: { type: OnDelete }
