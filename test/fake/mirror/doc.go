// Package mirror tests cluster mirroring with whole nodes in fake time. The tests with Apache Kafka as the source are
// in test/interop/migration; see "make mirror".
package mirror
