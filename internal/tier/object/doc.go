// Package object encodes and decodes the data objects of tiered storage. docs/development/formats/data-object.md has
// the byte layout.
//
// An object is a run of record batches, unchanged from the log, followed by a footer. The footer divides the
// batches into checksummed chunks, indexes the chunks by offset and time, and lists the aborted transactions.
// A reader therefore needs two ranged reads for any record, and no other object.
//
// The package opens no files and starts no goroutines.
package object
