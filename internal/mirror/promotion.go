package mirror

import (
	"fmt"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// QuietPeriod is how long a source topic must be unused before it is promoted.
const QuietPeriod = 5 * time.Second

// Ends has the source's high watermark and leader epoch of each partition of a topic.
type Ends []*clusterv1.MirrorPoint

// Equal reports whether both have the same offsets.
func (e Ends) Equal(o Ends) bool {
	return slices.EqualFunc(e, o, func(a, b *clusterv1.MirrorPoint) bool { return a.GetOffset() == b.GetOffset() })
}

// Usage is one observation of a source topic.
type Usage struct {
	Ends Ends
	// Offsets has a digest of each group's offsets in the topic.
	Offsets map[string]uint64
	// Active has the groups whose members consume the topic.
	Active []string
}

// Promotion decides when a topic can be promoted. The zero value has observed nothing.
type Promotion struct {
	last      Usage
	changedAt time.Time
	change    string // what was last seen to use the topic

	copied   int64 // the sum of the local high watermarks
	copiedAt time.Time
}

// Observe records the usage of the source topic, and returns what blocks the promotion. local has the status of each
// partition, or nil where it is unknown.
func (p *Promotion) Observe(now time.Time, u Usage, local []*mirrorv1.PartitionStatus) (blockers []string) {
	p.track(now, u)
	for _, group := range u.Active {
		blockers = append(blockers, fmt.Sprintf("group %q consumes the topic on the source; stop its consumers", group))
	}
	if len(u.Active) == 0 && now.Sub(p.changedAt) < QuietPeriod {
		blockers = append(blockers, p.change)
	}
	if len(u.Ends) != len(local) {
		return append(blockers, fmt.Sprintf("the topic has %d partitions on the source, but %d here", len(u.Ends), len(local)))
	}
	stalled := p.stalled(now, local)
	for i, s := range local {
		if why := uncopied(u.Ends[i].GetOffset(), s, stalled); why != "" {
			return append(blockers, fmt.Sprintf("partition %d %s", i, why))
		}
	}
	return blockers
}

// stalled reports whether nothing has been copied for the quiet period.
func (p *Promotion) stalled(now time.Time, local []*mirrorv1.PartitionStatus) bool {
	var copied int64
	for _, s := range local {
		copied += s.GetHighWatermark()
	}
	if copied != p.copied || p.copiedAt.IsZero() {
		p.copied, p.copiedAt = copied, now
	}
	return now.Sub(p.copiedAt) >= QuietPeriod
}

// track restarts the quiet period if the topic was used. Consumers that assign their own partitions are not members
// of their group, so only their commits reveal them.
func (p *Promotion) track(now time.Time, u Usage) {
	last := p.last
	p.last = u
	switch group, committed := changedKey(last.Offsets, u.Offsets); {
	case p.changedAt.IsZero(), len(u.Active) > 0:
		p.change = fmt.Sprintf("waiting until the source has been idle for %v", QuietPeriod)
	case !u.Ends.Equal(last.Ends):
		p.change = fmt.Sprintf("the source has received records in the last %v; stop its producers", QuietPeriod)
	case committed:
		p.change = fmt.Sprintf("group %q has committed offsets on the source in the last %v; stop its consumers", group, QuietPeriod)
	default:
		return
	}
	p.changedAt = now
}

// changedKey returns the lowest key whose values differ.
func changedKey(a, b map[string]uint64) (key string, found bool) {
	for _, m := range []map[string]uint64{a, b} {
		for k := range m {
			if a[k] != b[k] && (!found || k < key) {
				key, found = k, true
			}
		}
	}
	return key, found
}

// uncopied returns why a partition is not a complete copy of a log that ends at end, or "".
func uncopied(end int64, s *mirrorv1.PartitionStatus, stalled bool) string {
	switch copied := s.GetHighWatermark(); {
	case s == nil:
		return "has no available leader in this cluster"
	case s.GetError() != "":
		return "makes no progress: " + s.GetError()
	case !Verified(s):
		return "has not been compared with the source yet"
	case copied < end && stalled:
		// The logs of Redpanda and of older Kafka releases can end in a gap. A response without records does not prove
		// that, because a slow object store causes the same.
		return fmt.Sprintf("is %d offsets behind the source, and receives no records; if the source has none from offset %d on, "+
			"write one record to that partition there", end-copied, copied)
	case copied < end:
		return fmt.Sprintf("is %d offsets behind the source", end-copied)
	case copied > end:
		return fmt.Sprintf("ends at offset %d, but at %d on the source", copied, end)
	case s.GetLastStable() < copied: // it also blocks an audit
		return fmt.Sprintf("has an open transaction at offset %d; commit or abort it on the source", s.GetLastStable())
	case s.GetUnaudited():
		return "is being compared with the source, which may have purged tombstones during the first copy"
	case s.GetStoreError() != "":
		return "may be incomplete in this cluster: " + s.GetStoreError()
	case s.GetUnreadable() != "": // the cutover ends repairs from the source
		return fmt.Sprintf("has unreadable records (%s), and waits for their repair; if that fails although the source has them, "+
			"cancel the promotion with 'chronik-server mirror resume' and delete the topic here, so that it is copied again", s.GetUnreadable())
	}
	return ""
}

// LateWrites returns how many offsets the source has beyond the cutover points of t. If the source has recreated the
// topic, all of its offsets count. kept has the end of the mirrored records in the partitions where the source has lost some.
func LateWrites(t *metadata.Topic, ends Ends, recreated bool, kept map[int32]int64) (offsets int64) {
	if FailedBack(t, ends) {
		return 0
	}
	for i, end := range ends {
		switch {
		case recreated || i >= len(t.Partitions):
			offsets += end.GetOffset()
		case t.Partitions[i].Mirror() == nil: // added here since, and at the source either separately or by a failback
			if end.GetLeaderEpoch() < metadata.MirrorHeadroom { // too low for a copy
				offsets += end.GetOffset()
			}
		default:
			shared, shortened := kept[int32(i)]
			if !shortened {
				shared = t.Partitions[i].Mirror().GetPoint().GetOffset()
			}
			offsets += max(end.GetOffset()-shared, 0)
		}
	}
	return offsets
}

// FailedBack reports whether the source has copied records that were written to t since its cutover. Its leader epochs
// reveal that: they have reached those of the cutover, which are far above any that the source had.
func FailedBack(t *metadata.Topic, ends Ends) bool {
	for i, end := range ends[:min(len(ends), len(t.Partitions))] {
		if p := t.Partitions[i].Mirror(); p != nil && end.GetLeaderEpoch() >= p.GetOwnEpoch() {
			return true
		}
	}
	return false
}

// Sum returns the sum of the offsets.
func (e Ends) Sum() (offsets int64) {
	for _, end := range e {
		offsets += end.GetOffset()
	}
	return offsets
}
