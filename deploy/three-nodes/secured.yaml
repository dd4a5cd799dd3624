# Shared settings of "run.sh secured". The script adds a listener and a certificate for each node.
sasl.enabled.mechanisms: SCRAM-SHA-256
listener.security.protocol.map: RAFT:SSL
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users: User:admin
