{{/* The parts that the pods of the nodes, the console and the scale-down check share. */}}

{{- define "chronik.podSettings" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- end -}}

{{- define "chronik.containerSettings" -}}
image: {{ include "chronik.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{ toJson .Values.securityContext }}
{{- end -}}

{{/* The text of a script in files/, also from a checkout with CRLF. The argument is a list of the root and the name. */}}
{{- define "chronik.script" -}}
{{ (first .).Files.Get (printf "files/%s.sh" (last .)) | replace "\r" "" | trim }}
{{- end -}}

{{/* The client settings with which commands in a pod connect over TLS. */}}
{{- define "chronik.clientTLS" -}}
- {name: CHRONIK_CLIENT_SSL_TRUSTSTORE_LOCATION, value: /etc/chronik/tls/ca.crt}
{{- if eq (include "chronik.clientAuth" .) "required" }}
- {name: CHRONIK_CLIENT_SSL_KEYSTORE_LOCATION, value: /etc/chronik/tls}
{{- end }}
{{- end -}}

{{- define "chronik.clientCredentials" -}}
{{- if .Values.tls.secretName }}
{{- include "chronik.clientTLS" . }}
{{- end }}
{{- if .Values.sasl.secretName }}
- {name: CHRONIK_CLIENT_SASL_USERNAME_FILE, value: /etc/chronik/sasl/username}
- {name: CHRONIK_CLIENT_SASL_PASSWORD_FILE, value: /etc/chronik/sasl/password}
{{- end }}
{{- end -}}

{{- define "chronik.secretMounts" -}}
{{- range $kind := list "tls" "sasl" }}
{{- if (get $.Values $kind).secretName }}
- {name: {{ $kind }}, mountPath: /etc/chronik/{{ $kind }}, readOnly: true}
{{- end }}
{{- end }}
{{- end -}}

{{- define "chronik.secretVolumes" -}}
{{- range $kind := list "tls" "sasl" }}
{{- with (get $.Values $kind).secretName }}
- name: {{ $kind }}
  secret: {secretName: {{ quote . }}, defaultMode: 0440}
{{- end }}
{{- end }}
{{- end -}}
