{{/* The text of node.yaml. */}}
{{- define "cloakroom.config" -}}
{{- $config := deepCopy .Values.config }}
{{- /* YAML reads an unquoted off as false. */}}
{{- if eq (dig "memory" "lock" "" $config | toString) "false" }}
{{- $_ := set $config.memory "lock" "off" }}
{{- end -}}
node:
  name: !env "${POD_NAME}"
  # The top of a volume belongs to root. This folder is the node's own.
  data: /var/lib/cloakroom/node

cluster:
  # A pod keeps this name when its IP address changes.
  advertise: !env "${POD_NAME}.cloakroom-nodes.${POD_NAMESPACE}.svc:8202"
  # How long a node may be down and still get the keys without a custodian. Choose it before
  # `node init`: afterwards it can only be lowered.
  # handover_window: 10m
  {{- if .Values.readReplicas }}
  read_replicas: true
  {{- end }}
  {{- with .Values.config.cluster }}
  {{- toYaml . | nindent 2 }}
  {{- end }}

api:
  listen: 0.0.0.0:8200
  advertise: !env "${POD_NAME}.cloakroom-nodes.${POD_NAMESPACE}.svc:8200"
  {{- if .Values.tlsSecret }}
  tls: { cert: /run/tls/tls.crt, key: /run/tls/tls.key }
  {{- else }}
  tls: internal
  # The names of the three Services.
  names: !env "cloakroom-api cloakroom-api.${POD_NAMESPACE} cloakroom-api.${POD_NAMESPACE}.svc cloakroom-api.${POD_NAMESPACE}.svc.{{ .Values.clusterDomain }}
    cloakroom-nodes cloakroom-nodes.${POD_NAMESPACE} cloakroom-nodes.${POD_NAMESPACE}.svc cloakroom-nodes.${POD_NAMESPACE}.svc.{{ .Values.clusterDomain }}
    cloakroom cloakroom.${POD_NAMESPACE} cloakroom.${POD_NAMESPACE}.svc cloakroom.${POD_NAMESPACE}.svc.{{ .Values.clusterDomain }}
    {{- range .Values.apiNames }} {{ . }}{{ end }}"
  {{- end }}
  {{- with .Values.config.api }}
  {{- toYaml . | nindent 2 }}
  {{- end }}

operator:
  listen: 0.0.0.0:8201
{{- range $section, $keys := omit $config "cluster" "api" }}

{{ dict $section $keys | toYaml }}
{{- end }}
{{- end }}

{{/*
The text of node.yaml in the ConfigMap. It stays as it is while a node's pod mounts it, as those of the plain
manifests do. Such a pod could not restart with a bad setting.
*/}}
{{- define "cloakroom.sharedConfig" -}}
{{- $text := include "cloakroom.config" . }}
{{- range until (include "cloakroom.presentReplicas" . | int) }}
{{- range lookup "v1" "Pod" $.Release.Namespace (print "cloakroom-" .) | dig "spec" "volumes" list }}
{{- if eq (dig "configMap" "name" "" .) "cloakroom" }}
{{- $text = lookup "v1" "ConfigMap" $.Release.Namespace "cloakroom" | dig "data" "node.yaml" $text }}
{{- end }}
{{- end }}
{{- end }}
{{- trim $text }}
{{- end }}
