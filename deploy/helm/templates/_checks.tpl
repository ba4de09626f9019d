{{/* These templates look at the cluster. Where lookup finds nothing, as in `helm template`, they check nothing. */}}

{{- define "cloakroom.presentReplicas" -}}
{{ lookup "apps/v1" "StatefulSet" .Release.Namespace "cloakroom" | dig "spec" "replicas" 0 }}
{{- end }}

{{/* Takes a pod, and prints something if its condition Ready is true. */}}
{{- define "cloakroom.isReady" -}}
{{- range dig "status" "conditions" list . }}
{{- if and (eq .type "Ready") (eq .status "True") }}true{{ end }}
{{- end }}
{{- end }}

{{/* Fails if the release would stop a member. A removed node is never ready. */}}
{{- define "cloakroom.checkReplicas" -}}
{{- $present := include "cloakroom.presentReplicas" . | int }}
{{- range $index := untilStep (int .Values.replicas) $present 1 }}
{{- if lookup "v1" "Pod" $.Release.Namespace (print "cloakroom-" $index) | include "cloakroom.isReady" }}
{{- fail (printf "replicas=%v would stop cloakroom-%d, which still serves. To keep your earlier values, add --reset-then-reuse-values. Otherwise set replicas=%d, or drain and remove that node, and wait until its pod is not ready." $.Values.replicas $index $present) }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Fails if a node runs a release before 0.12.0, beside which the first updated node would exit. The tag of its image decides.
If that is no version, an upgrade goes by the annotation that the chart has given its pods since 0.12.0.
*/}}
{{- define "cloakroom.checkVersions" -}}
{{- $isForced := eq (int .Values.forceRevision) .Release.Revision }}
{{- range until (max (include "cloakroom.presentReplicas" .) .Values.replicas | int) }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (print "cloakroom-" .) }}
{{- range dig "spec" "containers" list $pod }}
{{- if and (eq .name "cloakroom") (not $isForced) }}
{{- $version := regexFind `:v?[0-9]+\.[0-9]+\.[0-9]+([-@][^/]*)?$` .image }}
{{- $hasOldImage := regexMatch `^:v?0\.([0-9]|1[01])\.` $version }}
{{- $hasOldChart := and $.Release.IsUpgrade (not (dig "metadata" "annotations" "cloakroom/node.yaml" "" $pod)) }}
{{- if or $hasOldImage (and (not $version) $hasOldChart) }}
{{- fail (printf "%s (%s) is from a release before 0.12.0, and newer nodes cannot serve beside it. Upgrade to the chart and the image of 0.12.0 first, and wait until every pod runs that image. If they all run 0.12.0 or later already, add --set forceRevision=%d." $pod.metadata.name .image $.Release.Revision) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Prints something if the release starts a rolling update of the nodes. */}}
{{- define "cloakroom.restartsNodes" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace "cloakroom" }}
{{- $changes := ne (dig "spec" "template" "metadata" "annotations" "checksum/config" "" .) (include "cloakroom.nodeChecksum" $) }}
{{- if and $changes (eq (include "cloakroom.updateStrategy" $) "RollingUpdate") }}true{{ end }}
{{- end }}
{{- end }}

{{/*
Fails if a rolling update would stop the highest pod while a lower one is on a dead machine. There, nobody updates
the container's status, but Kubernetes turns the condition Ready off. A pod that is unready for another reason may need this update.
*/}}
{{- define "cloakroom.checkMachines" -}}
{{- $staying := min (include "cloakroom.presentReplicas" .) .Values.replicas }}
{{- $highest := sub $staying 1 | int }}
{{- $isForced := eq (int .Values.forceRevision) .Release.Revision }}
{{- $serves := lookup "v1" "Pod" .Release.Namespace (print "cloakroom-" $highest) | include "cloakroom.isReady" }}
{{- if and $serves (not $isForced) (include "cloakroom.restartsNodes" .) }}
{{- range until $highest }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (print "cloakroom-" .) }}
{{- range dig "status" "containerStatuses" list $pod }}
{{- if and (eq .name "cloakroom") .ready (not (include "cloakroom.isReady" $pod)) }}
{{- fail (printf "this would restart cloakroom-%d while the machine of %s does not answer, and shards on both would stop. Bring that machine back, or see \"Replace a machine\" in docs/operate/kubernetes.md. To go on anyway, add --set forceRevision=%d." $highest $pod.metadata.name $.Release.Revision) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Prints the pods that should run already, and are not ready. */}}
{{- define "cloakroom.unreadyPods" -}}
{{- $unready := list }}
{{- range until (min (include "cloakroom.presentReplicas" .) .Values.replicas | int) }}
{{- $name := print "cloakroom-" . }}
{{- if not (lookup "v1" "Pod" $.Release.Namespace $name | include "cloakroom.isReady") }}
{{- $unready = append $unready $name }}
{{- end }}
{{- end }}
{{- join ", " $unready }}
{{- end }}

{{/* Prints why a pod cannot learn its zone, or nothing. The pods that have a machine show that better than the version does. */}}
{{- define "cloakroom.whyNoZone" -}}
{{- $scheduled := false }}
{{- $unlabelled := list }}
{{- range until (int .Values.replicas) }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (print "cloakroom-" .) }}
{{- if dig "spec" "nodeName" "" $pod }}
{{- $scheduled = true }}
{{- if not (dig "metadata" "labels" "topology.kubernetes.io/zone" "" $pod) }}
{{- $unlabelled = append $unlabelled $pod.metadata.name }}
{{- end }}
{{- end }}
{{- end }}
{{- if $unlabelled -}}
The label topology.kubernetes.io/zone is missing on {{ join ", " $unlabelled }}.
{{- else if and (not $scheduled) (semverCompare "<1.35.0-0" .Capabilities.KubeVersion.Version) -}}
A pod learns its zone only from Kubernetes 1.35, or in 1.34 with the feature gate PodTopologyLabelsAdmission.
{{- end }}
{{- end }}
