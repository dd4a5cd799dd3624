// Package eos checks exactly-once processing with Kafka Streams, Kafka Connect, MirrorMaker 2, Flink and
// Spring Kafka. Each application copies a stream of numbers into a three-node cluster while the test kills
// nodes and the application with SIGKILL. Every number must appear in the committed output exactly once.
//
//	make eos
//
// The tests need the build tag eos, a JDK and Maven. TEST_SECONDS sets how long each application is exposed
// to faults. With 0, each runs the minimum: one kill of the transaction coordinator and one of the application.
// TestStreamsGroup does the same for group.protocol=streams, with a fixed sequence of faults.
// TestStreamsOnARestoredCluster restarts Kafka Streams on a cluster that was restored from a backup.
//
// The short form leaves out those two:
//
//	TEST_SECONDS=0 make eos TESTFLAGS="-run 'TestExactlyOnce|TestStreamsGroupStarts'"
package eos
