{{/* Short enough for the suffixes that the chart and the StatefulSet controller append. */}}
{{- define "chronik.name" -}}
{{- contains "chronik" .Release.Name | ternary .Release.Name (print .Release.Name "-chronik") | trunc 48 | trimSuffix "-" -}}
{{- end -}}

{{- define "chronik.image" -}}
{{- required "image.repository is required: push the result of 'make image' to your registry" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion -}}
{{- end -}}

{{- define "chronik.selector" -}}
app.kubernetes.io/name: chronik
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "chronik.labels" -}}
{{ include "chronik.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- define "chronik.bootstrapHost" -}}
{{ include "chronik.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* The name of the headless Service. It resolves to all pods, and each pod has a name below it. */}}
{{- define "chronik.domain" -}}
{{ include "chronik.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "chronik.protocol" -}}
{{ if .Values.sasl.secretName }}SASL_{{ end }}{{ if .Values.tls.secretName }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end -}}

{{/* The chart's properties. From three nodes up they do not depend on replicas, so scaling restarts no pod. */}}
{{- define "chronik.properties" -}}
{{- $name := include "chronik.name" . -}}
{{- $domain := include "chronik.domain" . -}}
{{- $protocol := include "chronik.protocol" . -}}
data.dir: /var/lib/kafka/data/chronik
admin.addr: ":9644"
raft.addr: ":5001"
peers:
{{- range until (ge (int .Values.replicas) 3 | ternary 3 1) }}
  - {{ . }}@{{ $name }}-{{ . }}.{{ $domain }}:5001
{{- end }}
join: {{ $domain }}:5001
replace.disk.auto: true
listeners: INTERNAL://:9092{{ if .Values.external.enabled }},EXTERNAL://:9094{{ end }}
inter.broker.listener.name: INTERNAL
listener.security.protocol.map: INTERNAL:{{ $protocol }},EXTERNAL:{{ $protocol }}{{ if .Values.tls.secretName }},RAFT:SSL,ADMIN:SSL{{ end }}
{{- if .Values.tls.secretName }}
ssl.keystore.location: /etc/chronik/tls
ssl.truststore.location: /etc/chronik/tls/ca.crt
listener.name.internal.ssl.client.auth: {{ .Values.tls.clientAuth }}
{{- if .Values.external.enabled }}
listener.name.external.ssl.client.auth: {{ .Values.tls.clientAuth }}
{{- end }}
raft.new.nodes:
{{- range until (int .Values.maxReplicas) }}
  - {{ . }}@{{ $name }}-{{ . }}.{{ $domain }}
{{- end }}
{{- end }}
{{- if .Values.sasl.secretName }}
{{- $user := "${directory:/etc/chronik/sasl:username}" }}
{{- $credential := print "[name=" $user ",password=\"${directory:/etc/chronik/sasl:password}\"]" }}
sasl.enabled.mechanisms: SCRAM-SHA-256,SCRAM-SHA-512
initial.users: SCRAM-SHA-256={{ $credential }},SCRAM-SHA-512={{ $credential }}
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users: {{ prepend .Values.sasl.superUsers (print "User:" $user) | join ";" | quote }}
{{- end }}
{{- end -}}

{{- define "chronik.config" -}}
{{ mergeOverwrite (include "chronik.properties" . | fromYaml) .Values.config | toYaml }}
{{- end -}}

{{/* The client settings with which commands in a pod connect over TLS. */}}
{{- define "chronik.clientTLS" -}}
- {name: CHRONIK_CLIENT_SSL_TRUSTSTORE_LOCATION, value: /etc/chronik/tls/ca.crt}
{{- if eq .Values.tls.clientAuth "required" }}
- {name: CHRONIK_CLIENT_SSL_KEYSTORE_LOCATION, value: /etc/chronik/tls}
{{- end }}
{{- end -}}
