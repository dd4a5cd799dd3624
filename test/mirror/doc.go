// Package mirror tests cluster mirroring with whole nodes in fake time. The tests with Apache Kafka as the source are
// in test/migration; see "make mirror".
package mirror
