// Package point defines restore points: their content, the keys and encodings of their objects, and when they expire.
// docs/development/formats/backup-point.md has the formats.
//
// A point consists of a small Root, which makes it visible, and an Index. The index has the cluster's metadata, and
// for each partition a Chain of extents in data objects. Consecutive points share nearly all extents, so an index lists
// only those that its Base lacks.
//
// The package does no I/O and starts no goroutines.
package point
