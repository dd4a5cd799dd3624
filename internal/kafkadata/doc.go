// Package kafkadata checks the data directory of an Apache Kafka node, converts it in place, and restores it.
//
// Check only reads, and returns a Plan. Plan.Import moves Kafka's files into kafka.original, and builds Chronik's
// logs from hard links to them. The originals never change, so an interrupted import starts over from them, and Undo
// only has to move them back. Finish removes them. A journal records the phase;
// docs/development/formats/kafka-import.md has the order of the writes.
//
// Logs are processed in parallel, and no goroutine outlives a call.
package kafkadata
