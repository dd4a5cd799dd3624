package cutover

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/record"
)

// checkPrefix compares the uncommitted reads of a mirror and of its source, below an offset that both have reached.
func checkPrefix(p partition, source, mirror *log, below int64) error {
	if p.topic == compacted {
		return checkCompactedPrefix(source, mirror, below)
	}
	from := max(source.start, mirror.start)
	theirs, ours := source.between(from, below), mirror.between(from, below)
	for i := range min(len(theirs), len(ours)) {
		if !bytes.Equal(theirs[i], ours[i]) {
			return violation("%v: the source has %s, and the mirror %s", p, describe(theirs[i]), describe(ours[i]))
		}
	}
	if len(theirs) != len(ours) {
		return violation("%v: the source has %d batches from offset %d to %d, and the mirror %d", p, len(theirs), from, below, len(ours))
	}
	return nil
}

func describe(b record.Batch) string {
	return fmt.Sprintf("offsets %d to %d (leader epoch %d, producer %d, control %t, CRC %x)",
		b.BaseOffset(), b.LastOffset(), b.LeaderEpoch(), b.ProducerID(), b.IsControl(), b.CRC())
}

// checkCompactedPrefix allows for each side's own cleaner.
func checkCompactedPrefix(source, mirror *log, below int64) error {
	for _, side := range []struct {
		name       string
		has, other *log
	}{{"source", source, mirror}, {"mirror", mirror, source}} {
		for _, r := range side.has.records {
			switch other := side.other.at(r.Offset); {
			case r.Offset >= below:
			case other != nil && (!bytes.Equal(r.Key, other.Key) || !bytes.Equal(r.Value, other.Value) || r.LeaderEpoch != other.LeaderEpoch):
				return violation("%s: offset %d has %q of epoch %d, and %q of epoch %d", compacted, r.Offset, r.Value, r.LeaderEpoch, other.Value, other.LeaderEpoch)
			// The mirror may have fetched a range after the source's cleaner had used records that the mirror lacks yet.
			case other == nil && !r.Attrs.IsTransactional() && !side.other.supersedes(string(r.Key), r.Offset) && !source.supersedes(string(r.Key), r.Offset):
				return violation("%s: only the %s has %q at offset %d; the other log ends at %d", compacted, side.name, r.Value, r.Offset, side.other.end)
			}
		}
	}
	return nil
}

// checkWrites looks up the writes to a partition in a committed read that has passed them.
func checkWrites(p partition, l *log, writes []write) error {
	for _, w := range writes {
		if w.partition != p || w.offset < l.start {
			continue
		}
		switch r := l.at(w.offset); {
		case r != nil && (string(r.Key) != w.key || string(r.Value) != w.value):
			return violation("%v: offset %d has %q, but %q was acknowledged there", p, w.offset, r.Value, w.value)
		case r != nil && w.outcome == aborted:
			return violation("%v: the aborted record %q at offset %d is visible", p, w.value, w.offset)
		case r == nil && w.outcome == committed && (p.topic != compacted || !l.supersedes(w.key, w.offset)):
			return violation("%v: the acknowledged record %q at offset %d is lost (transactional: %t)", p, w.value, w.offset, w.transactional)
		}
	}
	seen := map[string]bool{}
	for _, r := range l.records {
		if seen[string(r.Value)] && r.Value != nil {
			return violation("%v: %q is repeated at offset %d", p, r.Value, r.Offset)
		}
		seen[string(r.Value)] = true
	}
	return nil
}

// checkSameLiveRecords compares committed reads that end at the same offset.
func checkSameLiveRecords(p partition, source, mirror *log) error {
	from := max(source.start, mirror.start)
	if theirs, ours := source.live(from), mirror.live(from); !maps.Equal(theirs, ours) {
		maps.DeleteFunc(theirs, func(key, value string) bool {
			same := ours[key] == value
			if same {
				delete(ours, key)
			}
			return same
		})
		return violation("%v: only the source has %v, and only the mirror has %v", p, theirs, ours)
	}
	return nil
}

func (l *log) between(from, below int64) []record.Batch {
	return slices.DeleteFunc(slices.Clone(l.batches), func(b record.Batch) bool { return b.LastOffset() < from || b.BaseOffset() >= below })
}

func (l *log) at(offset int64) *kgo.Record {
	if i, ok := slices.BinarySearchFunc(l.records, offset, func(r *kgo.Record, offset int64) int { return int(r.Offset - offset) }); ok {
		return l.records[i]
	}
	return nil
}

func (l *log) supersedes(key string, offset int64) bool {
	return slices.ContainsFunc(l.records, func(r *kgo.Record) bool { return r.Offset > offset && string(r.Key) == key })
}

// live returns the last value of each key.
func (l *log) live(from int64) map[string]string {
	values := map[string]string{}
	for _, r := range l.records {
		if r.Value == nil {
			delete(values, string(r.Key))
		} else if r.Offset >= from {
			values[string(r.Key)] = string(r.Value)
		}
	}
	return values
}
