apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "chronik.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "chronik.labels" . | nindent 4 }}
  annotations:
    chronik/protocol: {{ include "chronik.protocol" . }}
data:
  chronik.yaml: | {{- include "chronik.config" . | nindent 4 }}
