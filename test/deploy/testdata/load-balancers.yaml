config:
  log.retention.bytes: 107374182400
  replace.disk.auto: false
external:
  enabled: true
  type: LoadBalancer
  host: kafka-{id}.example.com
  loadBalancerSourceRanges: [192.0.2.0/24]
  annotations:
    external-dns.alpha.kubernetes.io/hostname: kafka-{id}.example.com
antiAffinity: required
rack: {spread: required}
storage: {size: 1Ti, className: fast}
podLabels: {team: data}
tolerations: [{key: dedicated, operator: Exists}]
extraEnv: [{name: GOGC, value: "200"}]
extraVolumes: [{name: scratch, emptyDir: {}}]
extraVolumeMounts: [{name: scratch, mountPath: /tmp}]
