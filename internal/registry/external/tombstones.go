package external

const (
	// tombstoneBytes is the approximate memory of an entry of tombstones, without its key.
	tombstoneBytes = 64
	// tombstoneShare divides the limit of a replay to give the limit of its tombstones.
	tombstoneShare = 4
)

// tombstones are the deletions that follow the point at which a replay has exceeded its limit. The next replay applies them
// early, because the topic's current state may fit although its history does not.
type tombstones struct {
	last  map[partitionKey]int64 // offsets
	bytes int64
	added bool // since the replay has started
}

type partitionKey struct {
	partition int
	key       string
}

func (t *tombstones) add(key []byte, at position) {
	k := partitionKey{at.partition, string(key)}
	last, known := t.last[k]
	if !known {
		t.bytes += int64(len(key) + tombstoneBytes)
	}
	if !known || last < at.offset {
		t.last[k], t.added = at.offset, true
	}
}

// follow reports whether a later tombstone deletes a record.
func (t *tombstones) follow(key []byte, at position) bool {
	return t.last[partitionKey{at.partition, string(key)}] > at.offset
}
