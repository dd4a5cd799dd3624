package manifest

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// History recognizes the data objects of a log without its manifest. An unlisted object may have records that an unclean
// election, a failback or the undoing of a drill has replaced. The leader epoch of its last batch reveals that, because
// two logs with the same epoch at an offset are equal up to that offset.
type History struct {
	// Epochs may be incomplete, and an epoch may start later than it really did.
	Epochs []Epoch
	// LeaderEpoch is the partition's epoch, which need not have a record.
	LeaderEpoch int32
}

// Includes reports whether an object can have records of the log. lastOffset and lastEpoch belong to its last intact
// batch, and are negative if that has no epoch.
func (h History) Includes(o Object, lastOffset int64, lastEpoch int32) bool {
	root := Root{Epochs: h.Epochs}
	switch expected := root.EpochAt(lastOffset); {
	case h.adoptedAt(o.End):
		return true // the adoption has abandoned the objects that it rejected
	case lastEpoch < 0 || expected < 0:
		return root.EpochAt(o.End-1) <= o.Name.Epoch // or else a later leader has written those offsets
	case lastEpoch > expected:
		return slices.ContainsFunc(h.Epochs, func(e Epoch) bool { return e.Epoch == lastEpoch })
	default:
		return lastEpoch == expected
	}
}

// adoptedAt reports whether a manifest with this end has won a conflict. Its last offset then has an epoch that no batch
// has, and the next epoch follows after a leap.
func (h History) adoptedAt(end int64) bool {
	i := slices.IndexFunc(h.Epochs, func(e Epoch) bool { return e.Start == end-1 })
	if i < 0 {
		return false
	}
	next := Epoch{Epoch: h.LeaderEpoch, Start: end}
	if i+1 < len(h.Epochs) {
		next = h.Epochs[i+1]
	}
	return next.Start == end && next.Epoch-h.Epochs[i].Epoch >= metadata.AdoptionLeap
}
