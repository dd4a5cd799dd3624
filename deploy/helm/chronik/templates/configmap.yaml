apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "chronik.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "chronik.labels" . | nindent 4 }}
  annotations:
    chronik/protocol: {{ include "chronik.protocol" . }}
    chronik/nodes: {{ include "chronik.nodes" . | quote }}
data:
  maintenance-nodes: {{ .Values.maintenanceNodes | default list | join " " | quote }}
  defaults.yaml: | {{- include "chronik.properties" . | nindent 4 }}
  chronik.yaml: | {{- include "chronik.config" . | nindent 4 }}
