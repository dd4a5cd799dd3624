# /etc/chronik/chronik.yaml: what is the same on every node. All properties:
# chronik-server config reference, or docs/reference/CONFIGURATION.md.

log.format: json

num.partitions: 3
auto.create.topics.enable: false
log.retention.hours: 168
