package metadata

import (
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A failback can make a topic a copy of a third cluster. Its earlier source may still have records that this cluster lacks,
// so the topic keeps that cutover.

// MirroredBy reports whether m copies the topic, or has done so until a cutover. t may be nil.
func (t *Topic) MirroredBy(m *clusterv1.Mirror) bool {
	switch {
	case t == nil || t.Mirror == nil || m == nil:
		return false
	case t.Mirror.GetSourceClusterId() == m.GetSourceClusterId():
		return t.Mirror.GetMirror() == m.GetName()
	}
	return t.earlierCutover(m.GetSourceClusterId()).GetMirror() == m.GetName()
}

// StateFrom returns the state of the topic's last mirroring from a source cluster, or 0 if there was none.
func (t *Topic) StateFrom(source string) clusterv1.MirrorState {
	if t.Mirror.GetSourceClusterId() == source {
		return t.Mirror.GetState()
	}
	return t.earlierCutover(source).GetState()
}

// CutOverFrom reports whether the topic's last mirroring from a source cluster has ended with a cutover.
func (t *Topic) CutOverFrom(source string) bool {
	state := t.StateFrom(source)
	return state == clusterv1.MirrorState_MIRROR_STATE_PROMOTED || state == clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER
}

// CutOverTopics yields the topics that a mirror has cut over, including those that a failback has given to another mirror.
// It visits all topics.
func (i *Image) CutOverTopics(name string) iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		m := i.Mirror(name)
		for t := range i.Topics() {
			if t.MirroredBy(m) && t.CutOverFrom(m.GetSourceClusterId()) && !yield(t) {
				return
			}
		}
	}
}

// HasCutover reports whether CutOverTopics yields a topic.
func (i *Image) HasCutover(name string) bool {
	for range i.CutOverTopics(name) {
		return true
	}
	return false
}

// SeenFrom returns the topic with the states of its last mirroring from a source cluster, or nil. The result is only for
// comparisons with that source, because it hides that a later mirror has made the topic read-only.
func (t *Topic) SeenFrom(source string) *Topic {
	if t.Mirror != nil && t.Mirror.GetSourceClusterId() == source {
		return t
	}
	c := t.earlierCutover(source)
	if c == nil {
		return nil
	}
	seen := *t
	seen.Mirror = &clusterv1.MirrorTopic{
		Mirror: c.GetMirror(), SourceClusterId: source, SourceTopicId: c.GetSourceTopicId(),
		State: c.GetState(), SinceMs: c.GetSinceMs(), WasCompacted: c.GetWasCompacted(),
	}
	seen.Partitions = make([]*Partition, len(t.Partitions))
	for i, current := range t.Partitions {
		p := *current
		p.mirror = nil
		if i < len(c.GetPartitions()) {
			p.mirror = stateAfterCutover(c.GetPartitions()[i])
		}
		seen.Partitions[i] = &p
	}
	return &seen
}

func stateAfterCutover(p *clusterv1.MirrorCutover_Partition) *clusterv1.MirrorPartition {
	state := &clusterv1.MirrorPartition{Point: p.GetPoint(), OwnEpoch: p.GetOwnEpoch(), AbortedCount: p.GetAbortedCount(), Progress: p.GetProgress()}
	if p.GetFirstAborted() != nil {
		state.Aborted = append(state.Aborted, p.GetFirstAborted())
	}
	return state
}

func (t *Topic) earlierCutover(source string) *clusterv1.MirrorCutover {
	for _, c := range t.Mirror.GetEarlier() {
		if c.GetSourceClusterId() == source {
			return c
		}
	}
	return nil
}

// CutoversExcept returns the cutovers that a writable topic keeps when it becomes a copy of source.
func (t *Topic) CutoversExcept(source string) []*clusterv1.MirrorCutover {
	cutovers := slices.Clone(t.Mirror.GetEarlier())
	if t.Mirror.GetSourceClusterId() != "" {
		cutovers = append(cutovers, t.lastCutover())
	}
	return slices.DeleteFunc(cutovers, func(c *clusterv1.MirrorCutover) bool { return c.GetSourceClusterId() == source })
}

func (t *Topic) lastCutover() *clusterv1.MirrorCutover {
	c := &clusterv1.MirrorCutover{
		Mirror: t.Mirror.GetMirror(), SourceClusterId: t.Mirror.GetSourceClusterId(), SourceTopicId: t.Mirror.GetSourceTopicId(),
		State: t.Mirror.GetState(), SinceMs: t.Mirror.GetSinceMs(), WasCompacted: t.Mirror.GetWasCompacted(),
	}
	for _, p := range t.Partitions {
		if p.mirror == nil {
			break
		}
		kept := &clusterv1.MirrorCutover_Partition{
			Point: p.mirror.GetPoint(), OwnEpoch: p.mirror.GetOwnEpoch(), AbortedCount: p.mirror.GetAbortedCount(), Progress: p.mirror.GetProgress(),
		}
		for _, txn := range p.mirror.GetAborted() { // all partitions share one record, so it cannot have every transaction
			if kept.FirstAborted == nil || txn.GetFirstOffset() < kept.FirstAborted.GetFirstOffset() {
				kept.FirstAborted = txn
			}
		}
		c.Partitions = append(c.Partitions, kept)
	}
	return c
}

// ForgetCutoverRecord returns the record that makes a topic count as this cluster's own, instead of cut over from a source.
// The partitions keep their points, because the offsets of groups may still have to be lowered to them.
func (t *Topic) ForgetCutoverRecord(source string) *Record {
	state := proto.CloneOf(t.Mirror)
	state.Earlier = slices.DeleteFunc(state.Earlier, func(c *clusterv1.MirrorCutover) bool { return c.GetSourceClusterId() == source })
	if state.GetSourceClusterId() == source {
		state.Mirror, state.SourceClusterId, state.SourceTopicId = "", "", nil
	}
	return MirrorTopicRecord(t.ID, state)
}

// WithoutCutovers returns the image after ForgetCutoverRecord for some topics, for previews.
func (i *Image) WithoutCutovers(source string, topics []string) *Image {
	var records []*Record
	for _, name := range topics {
		if t := i.TopicByName(name); t != nil && t.CutOverFrom(source) {
			records = append(records, t.ForgetCutoverRecord(source))
		}
	}
	if len(records) == 0 {
		return i
	}
	after, _ := i.Apply(i.Index()+1, records)
	return after
}
