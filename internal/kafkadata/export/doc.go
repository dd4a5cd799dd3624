// Package export converts the data directories of a stopped cluster for Apache Kafka 4.4, in place.
//
// Translate turns one node's metadata into a Snapshot, which all nodes then share. Open reads a node's directory,
// Node.Check compares it with the snapshot, and Node.Convert rewrites it. Records are not copied.
//
// Convert first stores the Node in a manifest, and then depends on no other file of Chronik's. It can therefore be
// repeated after a crash, or with a newer snapshot, until Kafka starts. docs/development/formats/kafka-export.md has
// the order of the writes.
package export
