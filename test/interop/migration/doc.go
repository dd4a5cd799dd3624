// Package migration moves data between Apache Kafka and Chronik, as data directories or through a mirror, and checks
// that clients see no difference. It runs real Kafka releases, so its tests need the build tag "migration"; see
// "make migration" and "make mirror".
//
// If TEST_KAFKA_DIRS names a directory, the tests keep there what Kafka wrote, and reuse it. A recording is
// valid for a day, after which its open transaction times out.
package migration
