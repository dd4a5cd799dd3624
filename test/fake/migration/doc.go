// Package migration tests the import and the export of Kafka's data directories with whole nodes in fake time. The
// import runs on generated directories; test/interop/migration runs it on directories that Kafka has written.
package migration
