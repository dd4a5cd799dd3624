// Package clients holds the matrix of other people's Kafka clients: each does
// against a three-node cluster of the built binary what its users do. It is a
// module of its own, so that their dependencies stay out of the product's.
//
// Kafka's own tools are run against such a cluster as users type them, and a
// real Kafka is given our logs to serve. MirrorMaker moves topics and groups from
// a real Kafka, and Kafka Streams runs an application. The programs of java/ check
// what Java's admin, producer and consumer answer, call by call.
//
// The tests build chronik-server from this clone, unless TEST_BIN names it. They fail without kcat, a C compiler for
// librdkafka, Node.js with npm, Python with pip, or a JDK with Maven. They download the packages of
// kafkajs/package.json, python/requirements.txt and test/harness/kafka/pom.xml once.
//
// Most tests wait for timeouts and restarts, so -parallel may exceed the number of processors.
package clients
