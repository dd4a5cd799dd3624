// Package kafkadata checks the data directory of an Apache Kafka node, converts it in place, and restores it.
//
// Check only reads, and returns a Plan. Plan.Import moves Kafka's files into kafka.original, and builds Chronik's
// logs from hard links to them. The originals never change, so an interrupted import starts over from them, and Undo
// only has to move them back. Finish removes them. A journal records the phase;
// docs/development/formats/kafka-import.md has the order of the writes.
//
// Logs are processed in parallel, and no goroutine outlives a call.
//
// # Import path
//
//  1. Each node checks and converts its directory, and translates its copy of Kafka's metadata into an image
//     (node/kafka_import.go, kafkadata/translate/metadata.go).
//  2. The initial voters choose the newest image. Each stores it as the seed before it bootstraps
//     (kafkadata/seed/seeder.go, cluster/seed.go).
//  3. The controller loads the seed over several entries, and accepts no command until the last. A new
//     controller resumes (controller/loop/seed.go).
//  4. Each broker replaces its fenced stand-in. If Kafka crashed there, it leaves the ISRs
//     (controller/brokers.go, controller/kafka_import.go).
package kafkadata
