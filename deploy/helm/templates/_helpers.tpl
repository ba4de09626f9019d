{{- define "cloakroom.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "cloakroom.gatewayNamespace" -}}
{{ .Values.gateway.namespace | default (print .Release.Namespace "-gateway") | toYaml }}
{{- end }}

{{/* The members that the specs of all pods have. */}}
{{- define "cloakroom.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $key, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ dict $key $value | toYaml }}
{{- end }}
{{- end }}
{{- /* Without OnRootMismatch, each mount of a volume opens every file to the group. */}}
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- $given := .Values.podSecurityContext }}
{{- if not (kindIs "map" $given) }}
{{- /* --reuse-values hides the defaults that an earlier chart lacked. */}}
{{- $given = dict "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532 }}
{{- end }}
{{ include "cloakroom.securityContext" (list $context $given) }}
{{- end }}

{{/* The members that all containers have. */}}
{{- define "cloakroom.container" -}}
image: {{ include "cloakroom.image" . }}
{{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
{{ include "cloakroom.securityContext" (list $context .Values.containerSecurityContext) }}
{{- end }}

{{/*
Takes a list of the chart's members and the user's, which replace them.
A null removes one. So does an empty string, because Helm ignores a null in the values.yaml of a parent chart.
*/}}
{{- define "cloakroom.securityContext" -}}
{{- $context := first . }}
{{- range $key, $value := last . }}
{{- if or (kindIs "invalid" $value) (eq (toString $value) "") }}
{{- $_ := unset $context $key }}
{{- else }}
{{- $_ := set $context $key $value }}
{{- end }}
{{- end }}
{{- dict "securityContext" $context | toYaml }}
{{- end }}

{{/* Continues the labels of a pod, inside their braces. */}}
{{- define "cloakroom.podLabels" -}}
{{ range $key, $value := .Values.podLabels }}, {{ quote $key }}: {{ quote $value }}{{ end }}
{{- end }}

{{- define "cloakroom.serviceAccountName" -}}
{{ with .Values.serviceAccount }}{{ if .name }}{{ .name }}{{ else if .create }}cloakroom{{ end }}{{ end }}
{{- end }}

{{/* A further line for the spec of a pod in the release's namespace, or nothing. */}}
{{- define "cloakroom.serviceAccount" -}}
{{- with include "cloakroom.serviceAccountName" . }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "cloakroom.updateStrategy" -}}
{{ (.Values.updateStrategy).type | default "RollingUpdate" }}
{{- end }}

{{- define "cloakroom.fingerprint" -}}
{{ required "backups and a restore need backup.fingerprint, which `cloakroom status` shows" .Values.backup.fingerprint }}
{{- end }}

{{/* The context may have an Endpoint of its own. */}}
{{- define "cloakroom.s3Variables" -}}
- { name: AWS_ENDPOINT_URL, value: {{ required "backups and a restore need backup.endpoint" (.Endpoint | default .Values.backup.endpoint) | quote }} }
- { name: AWS_CA_BUNDLE, value: /run/backup/ca.pem } # the image has no CA certificates
- { name: AWS_ACCESS_KEY_ID, valueFrom: { secretKeyRef: { name: cloakroom-backup, key: key-id } } }
- { name: AWS_SECRET_ACCESS_KEY, valueFrom: { secretKeyRef: { name: cloakroom-backup, key: secret-key } } }
{{- end }}

{{- define "cloakroom.backupToken" -}}
{{ if .Values.backup.audience }}/run/jwt/token{{ else }}/run/backup/token{{ end }}
{{- end }}

{{/* The spec of a pod that saves backups. It ends inside the container, whose args must follow. */}}
{{- define "cloakroom.backupPod" -}}
{{- $addresses := list }}
{{- range until 3 }}
{{- $addresses = append $addresses (printf "cloakroom-%d.cloakroom-nodes.%s.svc:8201" . $.Release.Namespace) }}
{{- end -}}
{{ include "cloakroom.pod" . }}
{{- if .Values.backup.audience }}
serviceAccountName: cloakroom-backup
{{- else }}
{{- include "cloakroom.serviceAccount" . }}
{{- end }}
volumes:
  {{- with .Values.backup.audience }}
  - { name: jwt, projected: { sources: [{ serviceAccountToken: { audience: {{ quote . }}, path: token } }] } }
  {{- end }}
  - { name: secret, secret: { secretName: cloakroom-backup, defaultMode: 288 } } # 0440
  - { name: tmp, emptyDir: { medium: Memory, sizeLimit: 1Mi } }
containers:
  - name: backup
    {{- include "cloakroom.container" . | nindent 4 }}
    env:
      # A pod's certificate always covers the pod's own name, whatever api.names says.
      - { name: CLOAKROOM_OPERATOR_ADDR, value: {{ join "," $addresses | quote }} }
      - name: CLOAKROOM_FINGERPRINT # the cluster's
        value: {{ include "cloakroom.fingerprint" . }}
      {{- include "cloakroom.s3Variables" . | nindent 6 }}
      - { name: XDG_CONFIG_HOME, value: /tmp }
    resources:
      {{- toYaml .Values.backup.resources | nindent 6 }}
    volumeMounts:
      {{- if .Values.backup.audience }}
      - { name: jwt, mountPath: /run/jwt, readOnly: true }
      {{- end }}
      - { name: secret, mountPath: /run/backup, readOnly: true }
      - { name: tmp, mountPath: /tmp }
{{- end }}
