package delivery

import (
	"slices"
	"strconv"
)

// State is the delivery state of a record. The values are the ones that Kafka stores.
type State int8

// The delivery states.
const (
	Available    State = 0 // waits for a consumer
	Acquired     State = 1 // locked by a consumer; never stored
	Acknowledged State = 2 // accepted
	Archiving    State = 3 // rejected or exhausted, and not yet in the dead-letter topic
	Archived     State = 4 // will not be delivered again
)

func (s State) String() string {
	if s < Available || s > Archived {
		return "state " + strconv.Itoa(int(s))
	}
	return [...]string{"available", "acquired", "acknowledged", "archiving", "archived"}[s]
}

// Terminal reports whether the start offset may pass a record in this state.
func (s State) Terminal() bool { return s == Acknowledged || s == Archived }

// Batch is a range of offsets with the same state and delivery count. It need not match a record batch.
type Batch struct {
	First, Last int64
	State       State
	Deliveries  int16
}

// Len returns the number of offsets in the batch.
func (b Batch) Len() int64 { return b.Last - b.First + 1 }

// continuedBy reports whether b and next can be one batch.
func (b Batch) continuedBy(next Batch) bool {
	return b.Last+1 == next.First && b.State == next.State && b.Deliveries == next.Deliveries
}

// NoOffset is the start offset of a share partition to which share.auto.offset.reset has yet to be applied.
const NoOffset int64 = -1

// Snapshot is the complete stored state of a share partition.
type Snapshot struct {
	// StartOffset is the offset below which delivery is complete.
	StartOffset int64
	// Batches are ascending and disjoint. An offset from StartOffset on that is in no batch is available.
	Batches []Batch
	// EpochBound is the first leader epoch whose records the snapshot cannot describe, or 0 if that is unknown. A
	// log that has lost its tail reuses the offsets, but only in a later epoch.
	EpochBound int32
	// DueBelow is an offset below which all records have served their backoff and delay; see Partition.Suspend.
	DueBelow int64
	// Epochs are the latest leader epochs of the log that the snapshot describes, newest first. They are stored only
	// while a replica is out of sync, because only such a replica can have other records at the same offsets.
	// WithAgreed may add a last entry.
	Epochs []Epoch
}

// Epoch is a leader epoch and the offset at which it starts.
type Epoch struct {
	Epoch int32
	Start int64
}

const (
	// maxStoredEpochs is how many leader epochs with records a replica can miss before its divergence is only estimated.
	maxStoredEpochs = 16
	// earlierEpochs is the Epoch of an entry that stands for all epochs before the listed ones.
	earlierEpochs = -1
)

// WithAgreed completes Snapshot.Epochs with an offset below which no replica has other records than those that the group
// has settled. The list alone does not bound a divergence, because it is short, and a log forgets the epochs of deleted records.
func WithAgreed(epochs []Epoch, offset int64) []Epoch {
	if len(epochs) == 0 {
		return nil
	}
	return append(slices.Clip(epochs), Epoch{Epoch: earlierEpochs, Start: offset})
}

// UnknownEpochs returns the Snapshot.Epochs of a reset in a leader epoch whose leader is unavailable.
func UnknownEpochs(epoch int32) []Epoch { return []Epoch{{Epoch: epoch, Start: NoOffset}} }

// Replacing completes the Epochs of a reset from the snapshot that it replaces. With UnknownEpochs, the reset skips
// records only in a log that has its leader epoch. Any other log may have different records at those offsets.
func (s Snapshot) Replacing(old Snapshot) Snapshot {
	unknown := len(s.Epochs) > 0 && s.Epochs[0].Start == NoOffset
	switch {
	case old.StartOffset == NoOffset && unknown:
		s.Epochs = nil
	case old.StartOffset == NoOffset:
	case !unknown:
		s.Epochs = WithAgreed(s.Epochs, min(old.Agreed(), s.StartOffset))
	case len(old.Epochs) > 0 && old.Epochs[0].Epoch == s.Epochs[0].Epoch:
		s.Epochs = old.Epochs
	default:
		s.Epochs = append([]Epoch{{Epoch: s.Epochs[0].Epoch, Start: old.StartOffset}}, old.Epochs...)
	}
	return s
}

// Agreed returns the offset of WithAgreed. A snapshot without one applies to all replicas.
func (s Snapshot) Agreed() int64 {
	if n := len(s.Epochs); n > 0 && s.Epochs[n-1].Epoch == earlierEpochs {
		return min(s.Epochs[n-1].Start, s.StartOffset)
	}
	return s.StartOffset
}

// RecentEpochs returns the Snapshot.Epochs of a log in a leader epoch. epochEnd is as in Snapshot.CommonEnd.
func RecentEpochs(epoch int32, logStart int64, epochEnd func(epoch int32) (int32, int64, error)) (epochs []Epoch, err error) {
	for len(epochs) < maxStoredEpochs {
		previous, start, err := epochEnd(epoch - 1)
		if err != nil { // a partial list would make the next leader assume that its log has diverged
			return nil, err
		}
		if epoch == 0 && len(epochs) > 0 {
			start = logStart // no earlier epoch ends where this one starts
		}
		if n := len(epochs); start < 0 || n > 0 && start >= epochs[n-1].Start {
			break
		}
		epochs, epoch = append(epochs, Epoch{Epoch: epoch, Start: start}), previous
	}
	return epochs, nil
}

// CommonEnd returns the offset at which a log diverges from the log that the snapshot describes, or -1 if that is unknown.
// The snapshot must predate the log's current epoch. epochEnd returns the log's greatest epoch at or below a given one,
// and its end offset.
//
// An uncleanly elected replica may lack the snapshot's latest epochs, and have records of earlier ones in their place.
func (s Snapshot) CommonEnd(epochEnd func(epoch int32) (int32, int64, error)) (int64, error) {
	_, common, err := epochEnd(s.EpochBound - 1)
	if err != nil {
		return 0, err
	}
	for _, e := range s.Epochs {
		if e.Epoch == earlierEpochs {
			return min(common, e.Start), nil
		}
		found, end, err := epochEnd(e.Epoch)
		common = min(common, end)
		if err != nil || found == e.Epoch {
			return common, err
		}
		common = min(common, e.Start)
	}
	return common, nil
}

// Predates reports whether the snapshot is known to be from before a leader epoch.
func (s Snapshot) Predates(leaderEpoch int32) bool {
	return s.EpochBound > 0 && s.EpochBound <= leaderEpoch
}

// End returns the offset from which on all records are available and were never delivered.
func (s Snapshot) End() int64 {
	if n := len(s.Batches); n > 0 {
		return max(s.StartOffset, s.Batches[n-1].Last+1)
	}
	return s.StartOffset
}

// Truncate returns the snapshot without the state of the offsets from end on.
func (s Snapshot) Truncate(end int64) Snapshot {
	s.StartOffset, s.DueBelow = min(s.StartOffset, end), min(s.DueBelow, end)
	s.Batches = slices.DeleteFunc(slices.Clone(s.Batches), func(b Batch) bool { return b.First >= end })
	if n := len(s.Batches); n > 0 {
		s.Batches[n-1].Last = min(s.Batches[n-1].Last, end-1)
	}
	return s
}

// Completed returns the number of offsets from StartOffset on whose delivery is complete. They do not count as lag.
func (s Snapshot) Completed() int64 { return completedFrom(0, s.Batches) }

func completedFrom(offset int64, batches []Batch) (n int64) {
	for _, b := range skipBelow(offset, batches) {
		if b.State.Terminal() {
			n += b.Last - max(b.First, offset) + 1
		}
	}
	return n
}
