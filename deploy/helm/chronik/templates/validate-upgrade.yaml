{{- /* Rules that compare the values with the installed release. Under "helm template", lookup finds nothing. */ -}}
{{- $name := include "chronik.name" . }}
{{- $replicas := int .Values.replicas }}
{{- $nodes := include "chronik.installedNodes" . | int }}
{{- $statefulSet := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}

{{- /* A rolling update cannot switch the Raft port to TLS, and only the bootstrap creates the first user. */}}
{{- $protocol := include "chronik.protocol" . }}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace $name | dig "metadata" "annotations" "chronik/protocol" $protocol }}
{{- if ne $installed $protocol }}
{{- fail (printf "the cluster uses %s, and an upgrade cannot switch it to %s; keep tls.secretName and sasl.secretName, or install a new release" $installed $protocol) }}
{{- end }}

{{- if ne .Values.storage.size (dig "metadata" "annotations" "chronik/storage-size" .Values.storage.size $statefulSet) }}
{{- fail (printf "a StatefulSet cannot change storage.size; resize its claims, run 'kubectl -n %s delete statefulset %s --cascade=orphan', and upgrade again" .Release.Namespace $name) }}
{{- end }}

{{- $claims := include "chronik.claims" . | splitList " " }}
{{- if ne (len $claims) (dig "spec" "volumeClaimTemplates" $claims $statefulSet | len) }}
{{- fail (printf "a StatefulSet cannot change storage.volumes; drain any directories that you remove, run 'kubectl -n %s delete statefulset %s --cascade=orphan', and upgrade again" .Release.Namespace $name) }}
{{- end }}

{{- $stopped := eq (dig "spec" "replicas" 1 $statefulSet | int) 0 }}
{{- if and $stopped $replicas (lt $replicas $nodes) (ne (toString .Values.scaleDownCheck) "never") }}
{{- fail (printf "the stopped cluster has %d nodes; start it with replicas=%d before you scale down" $nodes $nodes) }}
{{- end }}

{{- /* Pods of chart 0.3.0 stop even if the cluster needs them. The controller waits only for pods with higher ordinals. */}}
{{- if and (ge $nodes 3) (ne (toString .Values.updateStrategy) "OnDelete") }}
{{- $down := "" }}
{{- range $id := until (min $replicas $nodes | int) }}
{{- $podName := printf "%s-%d" $name $id }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace $podName }}
{{- $ready := false }}
{{- range dig "status" "conditions" list $pod }}
{{- $ready = or $ready (and (eq .type "Ready") (eq .status "True") (not $pod.metadata.deletionTimestamp)) }}
{{- end }}
{{- if not $ready }}
{{- $down = $podName }}
{{- else if and $down (not (dig "metadata" "annotations" "chronik/hold-seconds" "" $pod)) }}
{{- fail (printf "%s is not ready, and this upgrade would also stop %s; wait until all pods are ready, or upgrade with updateStrategy=OnDelete and delete %s first" $down $podName $down) }}
{{- end }}
{{- end }}
{{- end }}
