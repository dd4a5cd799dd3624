# The number of nodes. Raise it to add nodes. Before you lower it, remove the nodes; see "helm get notes".
# 0 stops the cluster and keeps its data.
replicas: 3
# When a Job checks that "replicas" leaves a pod for every member of the cluster: "auto" before a scale-down, "always"
# or "never". Argo CD needs "always", because the chart cannot see the installed release there.
scaleDownCheck: auto
# With TLS, only this many node IDs may join. Changing it restarts the nodes, so raise it before you raise replicas.
maxReplicas: 32

image:
  # Required: where you pushed the result of "make image".
  repository: ""
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Broker properties, such as "num.partitions: 6". They override the chart's own. Quote numbers of 16 or more digits.
config:
  log.format: json

# Each node gets PersistentVolumeClaims, which "helm uninstall" keeps.
storage:
  # The number of claims per node. Each is one data directory of this size.
  volumes: 1
  size: 20Gi
  # The default is the cluster's default class.
  className: ""

# The object store of tiered topics and backups. Put other remote.storage.* properties, such as the region, into "config".
tieredStorage:
  # s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or azure://CONTAINER/PREFIX.
  url: ""
  # A Secret with ACCESS_KEY_ID and SECRET_KEY; for Azure, SECRET_KEY or TOKEN. Omit it to use workload identity.
  secretName: ""
  # A Secret with ca.crt, for a store with a private CA.
  caSecretName: ""

# Continuous backup to tieredStorage.url. Put backup.interval.ms and backup.retention.ms into "config".
backup:
  enabled: false

# Restores a new release from a backup. A cluster that already exists is never overwritten.
restore:
  # The tieredStorage.url of the cluster that was backed up.
  from: ""
  # Required if the store has the backups of several clusters.
  clusterId: ""
  # An ID, or a time such as "2026-03-01T12:00:00Z". The default is the newest complete point.
  point: ""
  allowPartial: false
  # Like those of tieredStorage, which apply unless the source has separate settings. With these, also put the source's
  # other properties, such as restore.region, into "config".
  secretName: ""
  caSecretName: ""

mirroring:
  # A Secret with NAME.properties for the source of each mirror, and the key stores that these files name. It is
  # mounted at /etc/chronik/mirrors.
  secretName: ""

# An existing ServiceAccount for the nodes, such as one with a workload identity.
serviceAccountName: ""

# The page cache counts toward the memory limit, so consumers benefit from a generous one.
resources:
  requests: {cpu: 500m, memory: 2Gi}
  limits: {memory: 2Gi}

rack:
  # Spread the pods over zones, and use each pod's zone as broker.rack.
  enabled: true
  # Kubernetes 1.35 and later copy this label from the Kubernetes node to the pod.
  label: topology.kubernetes.io/zone
  # "required" leaves a pod pending instead of spreading unevenly. "preferred" also works without zones.
  spread: preferred

# "required" never places two nodes on one machine. "preferred" also works on a single machine.
antiAffinity: preferred

# How long a terminating pod keeps running while the quorum or a min ISR depends on it. The default is a week.
holdSeconds: 604800
# How long it waits in other cases, such as when all pods are terminating or the quorum is already lost.
# 0 disables both waits.
safeToStopSeconds: 60

# RollingUpdate, or OnDelete to replace only the pods that you delete.
updateStrategy: RollingUpdate

# The IDs of nodes whose next pod waits in the container "maintenance", for offline commands such as repair-log.
# Changing the list restarts no pod.
maintenanceNodes: []

podDisruptionBudget:
  enabled: true

# Admit only the cluster's own pods to the Raft port. The client, registry and admin ports are open to all.
networkPolicy:
  enabled: true

tls:
  # A Secret with tls.crt, tls.key and ca.crt. It enables TLS on all ports, and mutual TLS between the nodes.
  secretName: ""
  # Whether clients need a certificate: none, requested or required.
  clientAuth: none

sasl:
  # A Secret with the username and password of the first super user. It enables SCRAM and ACLs.
  # The user is created only when the cluster is bootstrapped.
  secretName: ""
  # More super users, such as "User:ops".
  superUsers: []

# Adds GSSAPI to the client listeners. It requires sasl.secretName, because the chart's own commands use SCRAM.
kerberos:
  # A Secret with kafka.keytab, which has the keys of SERVICE/HOST@REALM for the advertised hosts of all nodes.
  secretName: ""
  realm: ""
  serviceName: kafka

# The schema registry, on port 8081 of every node and of the bootstrap Service. It uses the "tls" and "sasl" settings.
schemaRegistry:
  enabled: false

# A listener for clients outside Kubernetes, with one Service for each node.
external:
  enabled: false
  # NodePort or LoadBalancer.
  type: NodePort
  # The advertised host, in which {id} is the node ID: "kafka-{id}.example.com". LoadBalancer requires it.
  # For NodePort, the default is the IP address of the pod's machine.
  host: ""
  # For NodePort: node N gets this port plus N.
  firstNodePort: 31092
  loadBalancerSourceRanges: []
  # Annotations of each Service. They may contain {id}.
  annotations: {}

# Objects for the Prometheus Operator.
monitoring:
  serviceMonitor: false
  # The alerts cover all Chronik clusters of a Prometheus, so enable them in one release.
  alerts: false
  # The labels by which Prometheus selects both objects.
  labels: {}
  # With SASL: a Secret with the username and password of a user that may describe the cluster.
  secretName: ""

# The web console. With SASL, users sign in with their Kafka passwords.
console:
  enabled: false
  # Required without SASL. Everyone who can reach the console then has full access to the cluster.
  allowAnonymous: false
  # More flags, such as --read-only, or --allowed-host=console.example.com behind an ingress.
  extraArgs: []
  resources:
    requests: {cpu: 100m, memory: 256Mi}

clusterDomain: cluster.local
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
