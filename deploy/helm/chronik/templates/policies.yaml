{{- if .Values.podDisruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "chronik.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "chronik.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "chronik.selector" . | nindent 6 }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "chronik.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "chronik.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "chronik.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 9092}, {port: 9094}, {port: 9644}{{ if (.Values.schemaRegistry).enabled }}, {port: 8081}{{ end }}]
    - ports: [{port: 5001}, {port: 9645}]
      from:
        - podSelector:
            matchLabels: {{- include "chronik.selector" . | nindent 14 }}
{{- end }}
