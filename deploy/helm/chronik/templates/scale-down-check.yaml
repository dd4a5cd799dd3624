{{- $name := include "chronik.name" . }}
{{- $replicas := int .Values.replicas }}
{{- $mode := .Values.scaleDownCheck | default "auto" }}
{{- $shrinks := lt $replicas (include "chronik.installedNodes" . | int) }}
{{- if and $replicas (ne $mode "never") (or $shrinks (eq $mode "always")) }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-scale-down
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "chronik.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels: {{ merge (dict "app.kubernetes.io/name" "chronik-scale-down" "app.kubernetes.io/instance" .Release.Name) (.Values.podLabels | default dict) | toJson }}
    spec:
      restartPolicy: Never
      {{- include "chronik.podSettings" . | nindent 6 }}
      containers:
        - name: check
          {{- include "chronik.containerSettings" . | nindent 10 }}
          command:
            - bash
            - -c
            - | {{- include "chronik.script" (list . "scale-down-check") | nindent 14 }}
            - scale-down-check
            - {{ quote $replicas }}
            {{- if not $shrinks }}
            - {{ $name }}-{{ $replicas }}.{{ include "chronik.domain" . }}
            {{- end }}
          env:
            - {name: CHRONIK_BOOTSTRAP_SERVER, value: "{{ include "chronik.bootstrapHost" . }}:9092"}
            {{- include "chronik.clientCredentials" . | trim | nindent 12 }}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {cpu: 500m, memory: 128Mi}
          volumeMounts: {{- include "chronik.secretMounts" . | trim | nindent 12 }}
      volumes: {{- include "chronik.secretVolumes" . | trim | nindent 8 }}
{{- end }}
