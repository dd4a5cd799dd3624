// Package seed turns the metadata in Kafka's directories into the metadata that an imported cluster starts with.
//
// Each initial voter proposes its copy of Kafka's metadata. All of them choose the copy that would win an election in
// Kafka. Among a majority of Kafka's voters, that copy has every committed record. Package cluster stores and
// distributes the result. This package writes nothing and starts no goroutines.
package seed
