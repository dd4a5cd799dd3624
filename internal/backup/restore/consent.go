package restore

import (
	"maps"
	"slices"
	"sync"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// consents has the lost ranges that the operator has accepted, by the partition that is being restored.
//
// They are not in the metadata. Their effect is durable in the partition's log or manifest, and a restored cluster has
// the feature levels of its point, which may be too low for a new record. Every broker gets them instead, because any may
// become the leader.
type consents struct {
	mu       sync.Mutex
	accepted map[manifest.Partition][]lostRange
}

func (c *consents) add(id manifest.Partition, ranges []lostRange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.accepted == nil {
		c.accepted = map[manifest.Partition][]lostRange{}
	}
	c.accepted[id] = merged(append(ranges, c.accepted[id]...))
}

func (c *consents) cover(id manifest.Partition, r lostRange) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.accepted[id], func(a lostRange) bool { return a.sameLog(r) && a.start <= r.start && r.end <= a.end })
}

// missing returns the ranges that are not accepted, merged.
func (c *consents) missing(id manifest.Partition, ranges []lostRange) []lostRange {
	return merged(slices.DeleteFunc(slices.Clone(ranges), func(r lostRange) bool { return c.cover(id, r) }))
}

// prune forgets the partitions that read nothing more from their point.
func (c *consents) prune(img *metadata.Image) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.accepted, func(id manifest.Partition, _ []lostRange) bool {
		p := img.Partition(id.Topic, id.Index)
		return p == nil || !p.Restoring && !p.Tier().Borrows(img.ClusterID())
	})
}

// Consents is a tier.Consent.
func (m *Manager) Consents(id manifest.Partition, start, end int64) bool {
	return m.consents.cover(id, lostRange{start: start, end: end})
}

// SkipLost lets the restore of a partition continue without lost ranges whenever this broker leads it. Records in these
// ranges are still restored if they turn out to be readable.
func (m *Manager) SkipLost(t *metadata.Topic, partition int32, ranges []*adminv1.LostRange) error {
	if m.o.Cluster.Image().Partition(t.ID, partition) == nil {
		return metadata.Errorf(metadata.CodeUnknownTopicOrPartition, "topic %s has no partition %d", t.Name, partition)
	}
	var accepted []lostRange
	for _, r := range ranges {
		if r.GetStart() < 0 || r.GetEnd() <= r.GetStart() {
			return metadata.Errorf(metadata.CodeInvalidRequest, "the range from offset %d to %d is invalid", r.GetStart(), r.GetEnd())
		}
		accepted = append(accepted, lostRange{r.GetTopic(), r.GetPartition(), r.GetStart(), r.GetEnd()})
	}
	id := manifest.Partition{Topic: t.ID, Index: partition}
	m.consents.add(id, accepted)
	if j := (*m.jobs.Load())[id]; j != nil {
		chans.Signal(j.wake)
	}
	return nil
}
