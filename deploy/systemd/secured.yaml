# /etc/chronik/chronik.yaml of a cluster with TLS, SASL and ACLs: settings that all nodes share.
# docs/operations/security.md explains each property and how to create the certificates.

log.format: json

num.partitions: 3
auto.create.topics.enable: false
log.retention.hours: 168

listeners: SASL_SSL://:9092
sasl.enabled.mechanisms: SCRAM-SHA-256
listener.security.protocol.map: RAFT:SSL
# The running node reloads both files, so the user chronik must be able to read them.
ssl.keystore.location: /etc/chronik/node.pem
ssl.truststore.location: /etc/chronik/ca.pem

authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users: User:admin
