// Package state is the state machine of the schema registry, on the only partition of __schema_registry.
//
// A State is immutable. The Machine, on the shard's goroutine, only replaces it as records arrive. Everything that can
// be slow, such as parsing, comparing and listing, works on a State in the request's goroutine. A write is a Change: a
// quick function from the newest State to records. A registration that was checked against an older State fails with
// ErrChanged if anything that it read has changed, and the caller repeats it.
//
// The behavior and the error codes are those of Confluent Schema Registry 8.1, except that an ID or a GUID never gets
// a second meaning. See docs/development/formats/schema-registry.md for the records.
package state
