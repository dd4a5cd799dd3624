package compaction

// Deltas identifies records that amend a snapshot record. A delta does not supersede an earlier one; only a later
// snapshot or its tombstone does. The keys of a delta and its snapshot differ only in their prefixes. The zero
// value matches no record.
type Deltas struct{ prefix, snapshotPrefix string }

// ShareUpdates are the update records that Apache Kafka writes to __share_group_state.
var ShareUpdates = Deltas{prefix: "\x00\x01", snapshotPrefix: "\x00\x00"}

// Match reports whether a key belongs to a delta.
func (d Deltas) Match(key []byte) bool {
	return d.prefix != "" && len(key) >= len(d.prefix) && string(key[:len(d.prefix)]) == d.prefix
}

// supersededBy returns the key of the records that supersede a record with the given key.
func (d Deltas) supersededBy(key []byte) []byte {
	if !d.Match(key) {
		return key
	}
	return append([]byte(d.snapshotPrefix), key[len(d.prefix):]...)
}
