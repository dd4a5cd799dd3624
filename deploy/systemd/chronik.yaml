# /etc/chronik/chronik.yaml: settings that all nodes share. For all properties, run
# "chronik-server config reference" or see docs/reference/configuration.md.

log.format: json

num.partitions: 3
auto.create.topics.enable: false
log.retention.hours: 168
