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

{{/*
The login module of a listener. The arguments are the values under "kerberos", and the advertised host with {id}.
Clients request a ticket for the host in lower case and without a final dot.
*/}}
{{- define "chronik.kerberosModule" -}}
{{- $kerberos := first . -}}
{{- $host := last . | lower | trimSuffix "." | replace "{id}" "$(CHRONIK_NODE_ID)" -}}
{{- $principal := printf "%s/%s@%s" ($kerberos.serviceName | default "kafka") $host $kerberos.realm -}}
com.sun.security.auth.module.Krb5LoginModule required keyTab="/etc/chronik/kerberos/kafka.keytab" principal="{{ $principal }}";
{{- end -}}

{{- define "chronik.registryScheme" -}}
http{{ if .Values.tls.secretName }}s{{ end }}
{{- end -}}

{{- define "chronik.registryURL" -}}
{{ include "chronik.registryScheme" . }}://{{ include "chronik.bootstrapHost" . }}:8081
{{- end -}}

{{/* The number of nodes of the installed release, even if it is stopped. 0 if that is unknown. */}}
{{- define "chronik.installedNodes" -}}
{{- $name := include "chronik.name" . -}}
{{- $recorded := lookup "v1" "ConfigMap" .Release.Namespace $name | dig "metadata" "annotations" "chronik/nodes" 0 -}}
{{- lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | max $recorded -}}
{{- end -}}

{{/* The number of nodes. "replicas: 0" keeps it, and with it the configuration and the load balancers. */}}
{{- define "chronik.nodes" -}}
{{- or (int .Values.replicas) (include "chronik.installedNodes" .) -}}
{{- end -}}

{{/* The names of a node's claims, separated by spaces. Each is mounted at /var/lib/kafka/NAME. */}}
{{- define "chronik.claims" -}}
data{{ range untilStep 1 (.Values.storage.volumes | default 1 | int) 1 }} data{{ . }}{{ end }}
{{- end -}}

{{/* The chart's properties. From three nodes up they do not depend on replicas, so scaling restarts no pod. */}}
{{- define "chronik.properties" -}}
{{- $name := include "chronik.name" . -}}
{{- $domain := include "chronik.domain" . -}}
{{- $protocol := include "chronik.protocol" . -}}
{{- $external := or .Values.external.enabled (list .Values.config .Values.extraEnv | toJson | upper | contains "EXTERNAL://") -}}
data.dir: /var/lib/kafka/data/chronik
{{- $claims := include "chronik.claims" . | splitList " " }}
{{- if rest $claims }}
log.dirs: /var/lib/kafka/{{ join "/chronik,/var/lib/kafka/" $claims }}/chronik
{{- end }}
admin.addr: ":9644"
raft.addr: ":5001"
peers:
{{- range until (ge (include "chronik.nodes" . | int) 3 | ternary 3 1) }}
  - {{ . }}@{{ $name }}-{{ . }}.{{ $domain }}:5001
{{- end }}
join: {{ $domain }}:5001
replace.disk.auto: true
listeners: INTERNAL://:9092{{ if .Values.external.enabled }},EXTERNAL://:9094{{ end }}
inter.broker.listener.name: INTERNAL
listener.security.protocol.map: INTERNAL:{{ $protocol }}{{ if $external }},EXTERNAL:{{ $protocol }}{{ end }}{{ if .Values.tls.secretName }},RAFT:SSL,ADMIN:SSL{{ end }}
{{- if .Values.tls.secretName }}
ssl.keystore.location: /etc/chronik/tls
ssl.truststore.location: /etc/chronik/tls/ca.crt
listener.name.internal.ssl.client.auth: {{ include "chronik.clientAuth" . }}
{{- if .Values.external.enabled }}
listener.name.external.ssl.client.auth: {{ include "chronik.clientAuth" . }}
{{- end }}
raft.new.nodes:
{{- range until (int .Values.maxReplicas) }}
  - {{ . }}@{{ $name }}-{{ . }}.{{ $domain }}
{{- end }}
{{- end }}
{{- if .Values.sasl.secretName }}
{{- $user := "${directory:/etc/chronik/sasl:username}" }}
{{- $credential := print "[name=" $user ",password=\"${directory:/etc/chronik/sasl:password}\"]" }}
sasl.enabled.mechanisms: SCRAM-SHA-256,SCRAM-SHA-512{{ if (.Values.kerberos).secretName }},GSSAPI{{ end }}
initial.users: SCRAM-SHA-256={{ $credential }},SCRAM-SHA-512={{ $credential }}
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users: {{ prepend (.Values.sasl.superUsers | default list) (print "User:" $user) | join ";" | quote }}
{{- end }}
{{- if (.Values.kerberos).secretName }}
kerberos.default.realm: {{ quote .Values.kerberos.realm }}
{{- end }}
{{- if (.Values.schemaRegistry).enabled }}
registry.listeners: {{ include "chronik.registryScheme" . }}://:8081
{{- if .Values.tls.secretName }}
listener.name.registry.ssl.client.auth: {{ include "chronik.registryClientAuth" . }}
{{- end }}
{{- end }}
{{- with (.Values.tieredStorage).url }}
remote.storage.url: {{ quote . }}
{{- end }}
{{- if (.Values.tieredStorage).caSecretName }}
remote.storage.truststore.location: /etc/chronik/store-ca/ca.crt
{{- end }}
{{- if (.Values.backup).enabled }}
backup.enable: true
{{- end }}
{{- if (.Values.restore).from }}
{{- with .Values.restore }}
restore.from: {{ quote .from }}
restore.allow.partial: {{ .allowPartial | default false }}
{{- with .clusterId }}
restore.cluster.id: {{ quote . }}
{{- end }}
{{- with .point }}
restore.point: {{ kindIs "string" . | ternary . (int64 .) | quote }}
{{- end }}
{{- if .caSecretName }}
restore.truststore.location: /etc/chronik/restore-ca/ca.crt
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{/*
Helm reads numbers as float64, which has rounded those from 2^53 up before a template sees them. The largest long,
Kafka's usual "unlimited", arrives as 2^63 and is restored.
*/}}
{{- define "chronik.config" -}}
{{- $config := mergeOverwrite (include "chronik.properties" . | fromYaml) (.Values.config | default dict) -}}
{{- range $property, $value := .Values.config -}}
{{- if not (kindIs "float64" $value) -}}
{{- else if eq $value 0x1p63 -}}
{{- $_ := set $config $property 9223372036854775807 -}}
{{- else if eq $value 1.7976931348623157e308 -}}{{/* the largest double is exact */}}
{{- else if or (ge $value 0x1p53) (le $value -0x1p53) -}}
{{- fail (printf "Helm rounds numbers as large as that of %s under config; put it in quotes, or use --set-string" $property) -}}
{{- end -}}
{{- end -}}
{{ toYaml $config }}
{{- end -}}

{{/*
The chart sets client authentication per listener, which would override ssl.client.auth under config. With SASL, Kafka ignores
that property too.
*/}}
{{- define "chronik.clientAuth" -}}
{{- $config := .Values.config | default dict -}}
{{- $required := eq (get $config "ssl.client.auth" | toString | lower) "required" -}}
{{- $customized := or (hasKey $config "listeners") (hasKey $config "listener.name.internal.ssl.client.auth") -}}
{{- if and $required .Values.tls.secretName (not .Values.sasl.secretName) (not $customized) -}}
required
{{- else -}}
{{ .Values.tls.clientAuth }}
{{- end -}}
{{- end }}

{{/*
If config enables client certificates on a Kafka listener, the registry requires credentials. Without SASL, clients have only
those certificates, so the registry must request them.
*/}}
{{- define "chronik.registryClientAuth" -}}
{{- $auth := include "chronik.clientAuth" . -}}
{{- range .Values.external.enabled | ternary (list "internal" "external") (list "internal") -}}
{{- $configured := printf "listener.name.%s.ssl.client.auth" . | get ($.Values.config | default dict) | toString | lower -}}
{{- if and (eq $auth "none") (not $.Values.sasl.secretName) (has $configured (list "requested" "required")) -}}
{{- $auth = "requested" -}}
{{- end -}}
{{- end -}}
{{ $auth }}
{{- end }}
