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
