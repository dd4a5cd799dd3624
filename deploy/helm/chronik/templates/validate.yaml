{{- /* Rules that span several values. values.schema.json checks single values. */ -}}
{{- with .Values }}
{{- if and .tls.secretName (gt (int .replicas) (int .maxReplicas)) }}
{{- fail "replicas exceeds maxReplicas; raise maxReplicas first, in a separate upgrade" }}
{{- end }}
{{- if and (ne .tls.clientAuth "none") (not .tls.secretName) }}
{{- fail "tls.clientAuth requires tls.secretName" }}
{{- end }}
{{- if and .sasl.superUsers (not .sasl.secretName) }}
{{- fail "sasl.superUsers requires sasl.secretName" }}
{{- end }}
{{- if and .external.enabled (eq .external.type "LoadBalancer") (not (contains "{id}" .external.host)) }}
{{- fail "each load balancer needs its own DNS name; set external.host to a pattern such as kafka-{id}.example.com" }}
{{- end }}
{{- if and .console.enabled (ne .console.allowAnonymous (empty .sasl.secretName)) }}
{{- fail "the console requires exactly one of sasl.secretName and console.allowAnonymous" }}
{{- end }}
{{- if and .console.enabled (eq (include "chronik.clientAuth" $) "required") }}
{{- fail "the chart's console has no client certificate, which tls.clientAuth=required or ssl.client.auth=required demands; run the console separately" }}
{{- end }}
{{- if and .monitoring.serviceMonitor .sasl.secretName (not (and .tls.secretName .monitoring.secretName)) }}
{{- fail "with SASL, Prometheus must send a password over TLS; set monitoring.secretName and tls.secretName" }}
{{- end }}
{{- range .maintenanceNodes }}
{{- if and $.Values.replicas (ge (int .) (int $.Values.replicas)) }}
{{- fail (printf "maintenanceNodes lists node %d, which does not exist; a node's ID is the ordinal of its pod" (int .)) }}
{{- end }}
{{- end }}
{{- end }}
{{- if and (.Values.backup).enabled (not (.Values.tieredStorage).url) (not (get (.Values.config | default dict) "remote.storage.url")) }}
{{- fail "backup.enabled requires an object store; set tieredStorage.url" }}
{{- end }}
{{- with .Values.restore }}
{{- if and (not .from) (or .clusterId .point .secretName .caSecretName) }}
{{- fail "the values under restore require restore.from; without it, the release would start as an empty cluster" }}
{{- end }}
{{- end }}
{{- if (.Values.kerberos).secretName }}
{{- if not (and .Values.sasl.secretName .Values.kerberos.realm) }}
{{- fail "kerberos.secretName requires kerberos.realm and sasl.secretName" }}
{{- end }}
{{- if and .Values.external.enabled (not .Values.external.host) }}
{{- fail "a Kerberos principal needs a host name; set external.host" }}
{{- end }}
{{- end }}
