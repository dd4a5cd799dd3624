{{- $name := include "chronik.name" . }}
{{- $scheme := empty .Values.tls.secretName | ternary "HTTP" "HTTPS" }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "chronik.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No node becomes ready without a quorum, so the pods start together. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {{- include "chronik.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "chronik.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations: {{- merge (dict "checksum/config" (include "chronik.config" . | sha256sum)) .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add .Values.safeToStopSeconds 90 }}
      securityContext: {{ toJson .Values.podSecurityContext }}
      imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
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
      containers:
        - name: chronik
          image: {{ include "chronik.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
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
            {{- if .Values.tls.secretName }}
            {{- include "chronik.clientTLS" . | nindent 12 }}
            {{- end }}
            {{- if .Values.sasl.secretName }}
            - {name: CHRONIK_CLIENT_SASL_USERNAME_FILE, value: /etc/chronik/sasl/username}
            - {name: CHRONIK_CLIENT_SASL_PASSWORD_FILE, value: /etc/chronik/sasl/password}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: raft, containerPort: 5001}
            - {name: admin, containerPort: 9644}
            {{- if .Values.external.enabled }}
            - {name: external, containerPort: 9094}
            {{- end }}
          startupProbe:
            httpGet: {path: /livez, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: admin, scheme: {{ $scheme }}}
            timeoutSeconds: 5
            failureThreshold: 6
          # Rolling updates and evictions wait for readiness, so a pod is ready only when its replicas are in sync.
          readinessProbe:
            httpGet: {path: /caught-up, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 5
            timeoutSeconds: 5
          {{- if ge (int .Values.replicas) 3 }}
          lifecycle:
            preStop:
              exec:
                command:
                  - bash
                  - -c
                  - |
                    until chronik-server health safe-to-stop --exclude replication-factor; do
                      ((SECONDS < {{ .Values.safeToStopSeconds }})) || exit 1
                      sleep 1
                    done
          {{- end }}
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ toJson .Values.resources }}
          securityContext: {{ toJson .Values.securityContext }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
            - {name: config, mountPath: /etc/chronik/config, readOnly: true}
            {{- if .Values.tls.secretName }}
            - {name: tls, mountPath: /etc/chronik/tls, readOnly: true}
            {{- end }}
            {{- if .Values.sasl.secretName }}
            - {name: sasl, mountPath: /etc/chronik/sasl, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        {{- with .Values.tls.secretName }}
        - name: tls
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- with .Values.sasl.secretName }}
        - name: sasl
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.storage.size }}}}
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
