{{- $name := include "chronik.name" . }}
# The bootstrap address of clients.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "chronik.labels" . | nindent 4 }}
spec:
  selector: {{- include "chronik.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
    {{- if (.Values.schemaRegistry).enabled }}
    - {name: registry, port: 8081, targetPort: registry}
    {{- end }}
---
# The DNS names of the pods. Nodes must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "chronik.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "chronik.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: raft, port: 5001, targetPort: raft}
    - {name: admin, port: 9644, targetPort: admin}
{{- if .Values.external.enabled }}
{{- range $id := until (include "chronik.nodes" . | int) }}
{{- with $.Values.external }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $id }}-external
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "chronik.labels" $ | nindent 4 }}
  annotations: {{ toJson .annotations | replace "{id}" (toString $id) }}
spec:
  type: {{ .type }}
  # A node leads some partitions while it catches up on others.
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $id }}
  {{- if eq .type "NodePort" }}
  ports:
    - {name: external, port: 9094, targetPort: external, nodePort: {{ add .firstNodePort $id }}}
  {{- else }}
  ports:
    - {name: external, port: 9094, targetPort: external}
  loadBalancerSourceRanges: {{ toJson .loadBalancerSourceRanges }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
