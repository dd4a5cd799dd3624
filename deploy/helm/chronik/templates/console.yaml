{{- if .Values.console.enabled }}
{{- $name := print (include "chronik.name" .) "-console" }}
{{- $selector := dict "app.kubernetes.io/name" "chronik-console" "app.kubernetes.io/instance" .Release.Name }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "chronik.labels" . | nindent 4 }}
spec:
  # Sessions are kept in memory.
  replicas: 1
  selector:
    matchLabels: {{ toJson $selector }}
  template:
    metadata:
      labels: {{ toJson $selector }}
    spec:
      {{- include "chronik.podSettings" . | nindent 6 }}
      containers:
        - name: console
          {{- include "chronik.containerSettings" . | nindent 10 }}
          command:
            - chronik-server
            - console
            - --bootstrap-server={{ include "chronik.bootstrapHost" . }}:9092
            - --listen=:8080
            {{- if .Values.console.allowAnonymous }}
            - --allow-anonymous
            {{- end }}
            {{- if (.Values.schemaRegistry).enabled }}
            - --schema-registry={{ include "chronik.registryURL" . }}
            {{- if .Values.sasl.secretName }}
            - -Xbasic.auth.credentials.source=SASL_INHERIT
            {{- end }}
            {{- end }}
            {{- range .Values.console.extraArgs }}
            - {{ quote . }}
            {{- end }}
          ports:
            - {name: http, containerPort: 8080}
          readinessProbe:
            httpGet: {path: /healthz, port: http}
          resources: {{ toJson .Values.console.resources }}
      {{- if .Values.tls.secretName }}
          env: {{- include "chronik.clientTLS" . | nindent 12 }}
          volumeMounts:
            - {name: tls, mountPath: /etc/chronik/tls, readOnly: true}
      volumes:
        # Only the CA, because the private key would admit the console as a node.
        - name: tls
          secret:
            secretName: {{ quote .Values.tls.secretName }}
            items: [{key: ca.crt, path: ca.crt}]
      {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "chronik.labels" . | nindent 4 }}
spec:
  selector: {{ toJson $selector }}
  ports:
    - {name: http, port: 8080, targetPort: http}
{{- end }}
