{{/* The spec of a node's pod. */}}
{{- define "cloakroom.nodeSpec" -}}
{{ include "cloakroom.pod" . }}
{{- include "cloakroom.serviceAccount" . }}
# A node takes up to 150 seconds to hand over its data and finish its requests.
terminationGracePeriodSeconds: 180
affinity:
  {{- toYaml .Values.affinity | nindent 2 }}
topologySpreadConstraints:
  {{- toYaml .Values.topologySpreadConstraints | nindent 2 }}
containers:
  - name: cloakroom
    {{- include "cloakroom.container" . | nindent 4 }}
    # With an empty volume, a node waits for `node init`, or for a join token under its name in the Secret cloakroom-join.
    command: [/usr/bin/cloakroom-node]
    args: [--wait, --quiet, --config, /etc/cloakroom/node.yaml, --join-token-file, "/run/join/$(POD_NAME)"
      {{- if .Values.sharesSecret }}, --share-file, /run/shares/1, --share-file, /run/shares/2{{ end }}]
    env:
      - name: POD_NAME
        valueFrom: { fieldRef: { fieldPath: metadata.name } }
      - name: POD_NAMESPACE
        valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
      {{- if .Values.zones }}
      # Kubernetes copies this label from the machine. Where it does not, the variable is empty.
      - name: CLOAKROOM_NODE_ZONE
        valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
      {{- end }}
      {{- with .Values.extraEnv }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
    ports:
      - { name: api, containerPort: 8200 }
      - { name: operator, containerPort: 8201 }
      - { name: cluster, containerPort: 8202 }
    # The node sizes itself by the memory limit. With an equal request, it gets no swap.
    resources:
      {{- toYaml .Values.resources | nindent 6 }}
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
      {{- if .Values.sharesSecret }}
      - { name: shares, mountPath: /run/shares, readOnly: true }
      {{- end }}
      {{- if .Values.tlsSecret }}
      - { name: tls, mountPath: /run/tls, readOnly: true }
      {{- end }}
      {{- with .Values.extraVolumeMounts }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
volumes:
  - name: config
    downwardAPI: { items: [{ path: node.yaml, fieldRef: { fieldPath: "metadata.annotations['cloakroom/node.yaml']" } }] }
  - name: run
    emptyDir: { medium: Memory, sizeLimit: 1Mi }
  - name: join
    secret: { secretName: cloakroom-join, optional: true, defaultMode: 288 } # 0440
  {{- with .Values.sharesSecret }}
  - name: shares
    secret: { secretName: {{ quote . }}, defaultMode: 288 }
  {{- end }}
  {{- with .Values.tlsSecret }}
  - name: tls
    secret: { secretName: {{ quote . }}, defaultMode: 288 }
  {{- end }}
  {{- with .Values.extraVolumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* A hash of everything in the nodes' pod template, by which an upgrade knows whether it restarts them. */}}
{{- define "cloakroom.nodeChecksum" -}}
{{- $spec := include "cloakroom.nodeSpec" . | fromYaml }}
{{- list $spec (include "cloakroom.config" .) (.Values.podLabels | default dict) (.Values.podAnnotations | default dict) | toJson | sha256sum }}
{{- end }}
