package mirror

import mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"

// Position is a group's position in a partition.
type Position struct {
	Offset int64
	// LeaderEpoch is the epoch of the last consumed record, or -1.
	LeaderEpoch int32
}

// BelowMinISR is the error of a partition whose fetches succeed, but whose high watermark cannot advance. Nodes of other
// releases report the same text.
const BelowMinISR = "the partition has fewer in-sync replicas than min.insync.replicas"

// Stalled is the error of a partition whose fetches succeed, but return no records below the source's high watermark.
const Stalled = "the source returns no records, although its log ends later; if the topic is tiered there, check the object store " +
	"and raise remote.fetch.max.wait.ms; if compaction has removed its last records, write one record to the partition there"

// Verified reports whether a partition's leader has found its log to be a prefix of the source's. Otherwise the
// source's offsets may refer to other records. s may be nil.
func Verified(s *mirrorv1.PartitionStatus) bool {
	return s.GetError() == Stalled || s.GetFetchedMs() != 0 && (s.GetError() == "" || s.GetError() == BelowMinISR)
}

// Cap limits a position to the records that are committed here. After a failover, new records take the offsets above
// them, and a group that was ahead would skip those. An earlier epoch than the copy's remains: the source has lost the
// consumed records, and the consumer needs that epoch to find the records that have replaced them.
func (p Position) Cap(s *mirrorv1.PartitionStatus) Position {
	if p.Offset > s.GetHighWatermark() {
		p.Offset = s.GetHighWatermark()
		if p.LeaderEpoch < 0 || p.LeaderEpoch > s.GetLastEpoch() {
			p.LeaderEpoch = s.GetLastEpoch()
		}
	}
	return p
}
