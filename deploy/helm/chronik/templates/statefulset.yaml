{{- $name := include "chronik.name" . }}
{{- $scheme := empty .Values.tls.secretName | ternary "HTTP" "HTTPS" }}
{{- $wait := int .Values.safeToStopSeconds }}
{{- /* With --reuse-values, Helm omits the defaults of values that the previous chart did not have. */}}
{{- $hold := hasKey .Values "holdSeconds" | ternary .Values.holdSeconds 604800 | int }}
{{- $redundant := ge (include "chronik.nodes" . | int) 3 }}
{{- if not (and $redundant $wait) }}{{ $hold = 0 }}{{ end }}
{{- $grace := add $wait 90 }}
{{- $claims := include "chronik.claims" . | splitList " " }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "chronik.labels" . | nindent 4 }}
  annotations:
    chronik/storage-size: {{ quote .Values.storage.size }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No node becomes ready without a quorum, so the pods start together. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  {{- if eq (toString .Values.updateStrategy) "OnDelete" }}
  updateStrategy: {type: OnDelete}
  {{- else }}
  # Without a partition, a broken pod that is deleted during an update would return with the old template.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  {{- end }}
  selector:
    matchLabels: {{- include "chronik.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "chronik.selector" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- $annotations := dict "checksum/config" (include "chronik.config" . | sha256sum) "chronik/hold-seconds" (toString $hold) }}
      annotations: {{- merge $annotations (.Values.podAnnotations | default dict) (dict "kubectl.kubernetes.io/default-container" "chronik") | toYaml | nindent 8 }}
    spec:
      {{- include "chronik.podSettings" . | nindent 6 }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      terminationGracePeriodSeconds: {{ add $hold $grace }}
      priorityClassName: {{ quote .Values.priorityClassName }}
      {{- $pods := dict "matchLabels" (include "chronik.selector" . | fromYaml) }}
      {{- $machine := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $pods }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {{ toJson $machine }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {{ toJson $machine }}
          {{- end }}
      {{- if .Values.rack.enabled }}
      topologySpreadConstraints:
        - topologyKey: {{ .Values.rack.label }}
          maxSkew: 1
          whenUnsatisfiable: {{ eq .Values.rack.spread "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector: {{ toJson $pods }}
      {{- end }}
      initContainers:
        - name: maintenance
          {{- include "chronik.containerSettings" . | nindent 10 }}
          command:
            - bash
            - -c
            - | {{- include "chronik.script" (list . "maintenance") | nindent 14 }}
          env:
            - name: CHRONIK_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            {{- range $claims }}
            - {name: {{ . }}, mountPath: /var/lib/kafka/{{ . }}}
            {{- end }}
            - {name: config, mountPath: /etc/chronik/config, readOnly: true}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      containers:
        - name: chronik
          {{- include "chronik.containerSettings" . | nindent 10 }}
          {{- if .Values.external.enabled }}
          command:
            - bash
            - -c
            - |
              {{- if eq .Values.external.type "NodePort" }}
              declare -i port={{ .Values.external.firstNodePort }}+CHRONIK_NODE_ID
              {{- else }}
              port=9094
              {{- end }}
              [[ $EXTERNAL_HOST == *:* ]] && EXTERNAL_HOST=[$EXTERNAL_HOST]
              CHRONIK_ADVERTISED_LISTENERS+=,EXTERNAL://$EXTERNAL_HOST:$port
              exec chronik-server raft-cluster
          {{- else }}
          command: [chronik-server, raft-cluster]
          {{- end }}
          env:
            - {name: CHRONIK_KAFKA_ENV, value: "false"}
            - {name: CHRONIK_CONFIG, value: /etc/chronik/config/chronik.yaml}
            - name: CHRONIK_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: CHRONIK_BOOTSTRAP_SERVER
              value: {{ $name }}-$(CHRONIK_NODE_ID).{{ include "chronik.domain" . }}:9092
            {{- if (.Values.schemaRegistry).enabled }}
            - name: CHRONIK_CLIENT_SCHEMA_REGISTRY_URL
              value: {{ include "chronik.registryScheme" . }}://{{ $name }}-$(CHRONIK_NODE_ID).{{ include "chronik.domain" . }}:8081
            {{- end }}
            - name: CHRONIK_ADVERTISED_LISTENERS
              value: INTERNAL://$(CHRONIK_BOOTSTRAP_SERVER)
            {{- if .Values.rack.enabled }}
            - name: CHRONIK_BROKER_RACK
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ .Values.rack.label }}']"}}
            {{- end }}
            {{- if .Values.external.enabled }}
            - name: EXTERNAL_HOST
              {{- with .Values.external.host }}
              value: {{ replace "{id}" "$(CHRONIK_NODE_ID)" . | quote }}
              {{- else }}
              valueFrom: {fieldRef: {fieldPath: status.hostIP}}
              {{- end }}
            {{- end }}
            {{- if (.Values.kerberos).secretName }}
            - name: CHRONIK_GSSAPI_SASL_JAAS_CONFIG
              value: {{ include "chronik.kerberosModule" (list .Values.kerberos (print $name "-{id}." (include "chronik.domain" .))) | quote }}
            {{- if .Values.external.enabled }}
            - name: CHRONIK_LISTENER_NAME_EXTERNAL_GSSAPI_SASL_JAAS_CONFIG
              value: {{ include "chronik.kerberosModule" (list .Values.kerberos .Values.external.host) | quote }}
            {{- end }}
            {{- end }}
            {{- include "chronik.clientCredentials" . | trim | nindent 12 }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          {{- if or (.Values.tieredStorage).secretName (.Values.restore).secretName }}
          envFrom:
            {{- with (.Values.tieredStorage).secretName }}
            - {prefix: CHRONIK_REMOTE_STORAGE_, secretRef: {name: {{ quote . }}}}
            {{- end }}
            {{- with (.Values.restore).secretName }}
            - {prefix: CHRONIK_RESTORE_, secretRef: {name: {{ quote . }}}}
            {{- end }}
          {{- end }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: raft, containerPort: 5001}
            - {name: admin, containerPort: 9644}
            {{- if (.Values.schemaRegistry).enabled }}
            - {name: registry, containerPort: 8081}
            {{- end }}
            {{- if .Values.external.enabled }}
            - {name: external, containerPort: 9094}
            {{- end }}
          startupProbe:
            httpGet: {path: /livez, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
            terminationGracePeriodSeconds: {{ $grace }}
          livenessProbe:
            httpGet: {path: /livez, port: admin, scheme: {{ $scheme }}}
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: {{ $grace }}
          # Rolling updates and evictions wait for readiness, so a pod is ready only when its replicas are in sync.
          readinessProbe:
            httpGet: {path: /caught-up, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 5
            timeoutSeconds: 5
          {{- if $redundant }}
          lifecycle:
            preStop:
              exec:
                command:
                  - bash
                  - -c
                  - | {{- include "chronik.script" (list . "pre-stop") | nindent 20 }}
                  - pre-stop
                  - {{ include "chronik.domain" . }}
                  - {{ quote $wait }}
                  - {{ quote $hold }}
          {{- end }}
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            {{- range $claims }}
            - {name: {{ . }}, mountPath: /var/lib/kafka/{{ . }}}
            {{- end }}
            - {name: config, mountPath: /etc/chronik/config, readOnly: true}
            {{- include "chronik.secretMounts" . | trim | nindent 12 }}
            {{- if (.Values.tieredStorage).caSecretName }}
            - {name: store-ca, mountPath: /etc/chronik/store-ca, readOnly: true}
            {{- end }}
            {{- if (.Values.restore).caSecretName }}
            - {name: restore-ca, mountPath: /etc/chronik/restore-ca, readOnly: true}
            {{- end }}
            {{- if (.Values.kerberos).secretName }}
            - {name: kerberos, mountPath: /etc/chronik/kerberos, readOnly: true}
            {{- end }}
            {{- if (.Values.mirroring).secretName }}
            - {name: mirrors, mountPath: /etc/chronik/mirrors, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        {{- include "chronik.secretVolumes" . | trim | nindent 8 }}
        {{- with (.Values.tieredStorage).caSecretName }}
        - name: store-ca
          secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
        {{- with (.Values.restore).caSecretName }}
        - name: restore-ca
          secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
        {{- with (.Values.kerberos).secretName }}
        - name: kerberos
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- with (.Values.mirroring).secretName }}
        - name: mirrors
          secret: {secretName: {{ quote . }}}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    {{- range $claims }}
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: {{ . }}}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ $.Values.storage.size }}}}
        {{- with $.Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
    {{- end }}
