// Package kafkaimport tests the import of Kafka clusters with several nodes, in fake time and on generated
// directories. Package migration runs the same scenario on directories that Kafka has written.
package kafkaimport
