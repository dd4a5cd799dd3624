package sharestate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/wire"
)

// Update is Kafka's ShareUpdateValue, which amends the last snapshot. Only a log that was imported from Kafka has
// such records.
type Update struct {
	LeaderEpoch int32 // -1 if unchanged
	// Snapshot has the batches that have changed. Its start offset is delivery.NoOffset if unchanged.
	delivery.Snapshot
}

// ParseUpdateKey is ParseKey for an update record.
func ParseUpdateKey(b []byte) (key Key, known bool, err error) { return parseKey(b, updateType) }

// ParseUpdate decodes the value of an update record.
func ParseUpdate(b []byte) (Update, error) {
	var u Update
	r := wire.ReadValue(b)
	r.Int32() // the epoch of the amended snapshot
	u.LeaderEpoch, u.StartOffset, u.Batches = r.Int32(), r.Int64(), readBatches(r)
	r.Tags(nil)
	if err := cmp.Or(r.Err(), check(u.Snapshot)); err != nil {
		return Update{}, fmt.Errorf("value of a share update: %w", err)
	}
	return u, nil
}

// applyUpdate merges an update record into its key's state, which the next sweep stores as a snapshot.
func (m *Machine) applyUpdate(r coordinator.Record) error {
	key, known, err := ParseUpdateKey(r.Key)
	if !known || r.Value == nil {
		return err
	}
	u, err := ParseUpdate(r.Value)
	if err != nil {
		return fmt.Errorf("share partition %q: %w", key, err)
	}
	s, found := m.states[key]
	if !found || u.StartOffset != delivery.NoOffset {
		s.StartOffset = u.StartOffset
	}
	s.LeaderEpoch = max(s.LeaderEpoch, u.LeaderEpoch)
	s.Batches = merge(s.StartOffset, s.Batches, u.Batches)
	s.EpochBound = 0 // Kafka may have amended an exported snapshot with records of later epochs
	m.set(key, &s)
	m.amended[key] = true
	return nil
}

// merge overlays two ascending lists of disjoint batches from an offset on. Where they overlap, the higher delivery
// count wins, and then the higher state, as in Kafka.
func merge(from int64, a, b []delivery.Batch) (merged []delivery.Batch) {
	for {
		a, b = skipBelow(from, a), skipBelow(from, b)
		heads := make([]delivery.Batch, 0, 2)
		heads = append(append(heads, a[:min(1, len(a))]...), b[:min(1, len(b))]...)
		if len(heads) == 0 {
			return merged
		}
		next := slices.MaxFunc(heads, func(x, y delivery.Batch) int {
			startsEarlier := cmp.Compare(max(from, y.First), max(from, x.First))
			return cmp.Or(startsEarlier, cmp.Compare(x.Deliveries, y.Deliveries), cmp.Compare(x.State, y.State))
		})
		next.First = max(from, next.First)
		for _, h := range heads {
			if h.First > next.First {
				next.Last = min(next.Last, h.First-1)
			} else {
				next.Last = min(next.Last, h.Last)
			}
		}
		if n := len(merged) - 1; n >= 0 && next.First == from && merged[n].State == next.State && merged[n].Deliveries == next.Deliveries {
			merged[n].Last = next.Last
		} else {
			merged = append(merged, next)
		}
		from = next.Last + 1
	}
}

func skipBelow(offset int64, batches []delivery.Batch) []delivery.Batch {
	for len(batches) > 0 && batches[0].Last < offset {
		batches = batches[1:]
	}
	return batches
}
