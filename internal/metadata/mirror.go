package metadata

import (
	"cmp"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// MirrorVersion is the feature for cluster mirroring. Level 1 adds mirrors, and the state of their topics and partitions.
const MirrorVersion = "chronik.mirror.version"

// LevelStandby is the level of MirrorVersion that adds the commands, records and fields of mirrors that release 0.4.0
// cannot read.
const LevelStandby int32 = 2

// MirrorHeadroom is how far a mirrored partition's leader epoch is raised above the source's. Raising the epoch
// interrupts the consumers of this cluster, and the headroom avoids that for most elections at the source.
const MirrorHeadroom = 100

// HasMirroring reports whether the cluster has reached level 1 of MirrorVersion.
func (i *Image) HasMirroring() bool { return i.FeatureLevel(MirrorVersion) >= 1 }

// RequireMirroring is RequireFeature for level 1 of MirrorVersion.
func (i *Image) RequireMirroring() *Error { return i.RequireFeature("mirrors", MirrorVersion, 1) }

// Mirrors returns all mirrors, sorted by name.
func (i *Image) Mirrors() []*clusterv1.Mirror { return i.mirrors }

// Mirror returns nil if there is none.
func (i *Image) Mirror(name string) *clusterv1.Mirror {
	if at, found := i.findMirror(name); found {
		return i.mirrors[at]
	}
	return nil
}

func (i *Image) findMirror(name string) (int, bool) {
	return slices.BinarySearchFunc(i.mirrors, name, func(m *clusterv1.Mirror, name string) int { return cmp.Compare(m.GetName(), name) })
}

// MirrorTopics yields the topics of a mirror by name, including those that are cut over. It visits all topics.
func (i *Image) MirrorTopics(name string) iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		m := i.Mirror(name)
		if m == nil {
			return
		}
		for t := range i.Topics() {
			// A deleted mirror of another source may have had the same name.
			if t.Mirror.GetMirror() == name && t.Mirror.GetSourceClusterId() == m.GetSourceClusterId() && !yield(t) {
				return
			}
		}
	}
}

// Mirroring reports whether the topic is mirrored, and its cutover is not decided.
func (t *Topic) Mirroring() bool {
	state := t.Mirror.GetState()
	return t.Mirror != nil && state != clusterv1.MirrorState_MIRROR_STATE_PROMOTED && state != clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER
}

// ReadOnly reports whether the topic is mirrored, and has a partition whose cutover is not complete.
func (t *Topic) ReadOnly() bool {
	return t.Mirror != nil && slices.ContainsFunc(t.Partitions, (*Partition).ReadOnly)
}

// Mirror returns nil unless the partition is or was mirrored. A change does not raise the partition epoch.
func (p *Partition) Mirror() *clusterv1.MirrorPartition { return p.mirror }

// ReadOnly reports whether the partition is mirrored, and its cutover is not complete.
func (p *Partition) ReadOnly() bool {
	return p.mirror.GetPhase() != clusterv1.MirrorPhase_MIRROR_PHASE_OPEN
}

// Truncating reports whether the replicas of a mirrored partition are discarding records that its source lacks.
func (p *Partition) Truncating() bool {
	return p.mirror.GetPhase() == clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING
}

// CutsTier reports whether the object store has records that a running failback has yet to drop.
func (p *Partition) CutsTier() bool {
	return p.mirror != nil && p.mirror.TierLimit != nil && p.Tier().Exceeds(p.mirror.GetTierLimit(), p.mirror.GetPoint().GetLeaderEpoch())
}

// UnknownStamp reports whether a log's stamp is newer than the metadata. A disk snapshot that has missed a truncation gets
// such a stamp when it leads.
func (p *Partition) UnknownStamp(stamp int32) bool {
	return p.mirror.GetStamp() > 0 && stamp > max(p.mirror.GetStamp(), p.mirror.GetTruncatedEpoch())
}

// MirrorRecord returns the record that adds or replaces a mirror.
func MirrorRecord(m *clusterv1.Mirror) *Record {
	return &Record{Kind: &metadatav1.Record_Mirror{Mirror: m}}
}

// MirrorRemovedRecord returns the record that removes a mirror.
func MirrorRemovedRecord(name string) *Record {
	return &Record{Kind: &metadatav1.Record_MirrorRemoved{MirrorRemoved: &metadatav1.MirrorRemoved{Name: name}}}
}

// CompactionEndedRecord sets Topic.OnceCompacted.
func CompactionEndedRecord(topic ID) *Record {
	return &Record{Kind: &metadatav1.Record_CompactionEnded{CompactionEnded: &metadatav1.CompactionEnded{TopicId: topic[:]}}}
}

func (d *Draft) markOnceCompacted(topic ID) {
	t := d.img.TopicByID(topic)
	if t == nil {
		return
	}
	s, t := d.ownTopic(t)
	t.OnceCompacted = true
	d.rehash(s, t)
	d.delta.touchTopic(t.ID, t.Name).Configs = true
}

// MirrorTopicRecord returns the record that sets Topic.Mirror.
func MirrorTopicRecord(topic ID, m *clusterv1.MirrorTopic) *Record {
	return &Record{Kind: &metadatav1.Record_MirrorTopic{MirrorTopic: &metadatav1.MirrorTopic{TopicId: topic[:], State: m}}}
}

// MirrorPartitionRecord returns the record that sets Partition.Mirror.
func MirrorPartitionRecord(topic ID, index int32, m *clusterv1.MirrorPartition) *Record {
	return &Record{Kind: &metadatav1.Record_MirrorPartition{MirrorPartition: &metadatav1.MirrorPartition{TopicId: topic[:], Index: index, State: m}}}
}

func (d *Draft) putMirror(m *clusterv1.Mirror) {
	d.removeMirror(m.GetName())
	at, _ := d.img.findMirror(m.GetName())
	d.img.mirrors = slices.Insert(d.img.mirrors, at, m)
}

func (d *Draft) removeMirror(name string) {
	d.img.mirrors = slices.DeleteFunc(slices.Clone(d.img.mirrors), func(m *clusterv1.Mirror) bool { return m.GetName() == name })
	d.delta.Mirrors = true
}

// deleteMirror also removes what putMirror keeps when it replaces a mirror.
func (d *Draft) deleteMirror(name string) {
	d.removeMirror(name)
	d.disownAll(name)
	d.removeFindings(name)
}

func (d *Draft) setMirrorTopic(r *metadatav1.MirrorTopic) {
	t := d.img.TopicByID(toID(r.GetTopicId()))
	if t == nil {
		return
	}
	s, t := d.ownTopic(t)
	t.Mirror = r.GetState()
	d.rehash(s, t)
	d.delta.touchTopic(t.ID, t.Name).Configs = true
}

func (d *Draft) setMirrorPartition(r *metadatav1.MirrorPartition) {
	topic := toID(r.GetTopicId())
	if old := d.img.Partition(topic, r.GetIndex()); old != nil {
		p := *old
		p.mirror = r.GetState()
		d.putPartition(topic, &p)
		if p.ReadOnly() != old.ReadOnly() {
			d.delta.Topic(topic).Configs = true
		}
	}
}

func (i *Image) mirrorRecords(yield func(*Record) bool) bool {
	for _, m := range i.mirrors {
		findings := i.MirrorFindings(m.GetName())
		if !yield(MirrorRecord(m)) || findings != nil && !yield(MirrorFindingsRecord(findings)) {
			return false
		}
	}
	for t := range i.Topics() {
		if t.Mirror != nil && !yield(MirrorTopicRecord(t.ID, t.Mirror)) || t.OnceCompacted && !yield(CompactionEndedRecord(t.ID)) {
			return false
		}
		for _, p := range t.Partitions {
			if p.mirror != nil && !yield(MirrorPartitionRecord(t.ID, p.Index, p.mirror)) {
				return false
			}
		}
	}
	return true
}

func sameMirrors(a, b *Image) bool {
	return slices.EqualFunc(a.mirrors, b.mirrors, func(x, y *clusterv1.Mirror) bool {
		return proto.Equal(x, y) && slices.Equal(a.DeletedSinceReversal(x.GetName()), b.DeletedSinceReversal(y.GetName()))
	})
}

// message adds a message that may be a nil pointer.
func (c *hashInput) message(field byte, m proto.Message) {
	if m.ProtoReflect().IsValid() {
		c.tag(field)
		c.bytes(marshal(m))
	}
}
