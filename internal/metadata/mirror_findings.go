package metadata

import (
	"maps"
	"slices"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// mirrorFindings is not a part of the Mirror message, because clients receive that whatever topics they may describe.
type mirrorFindings struct {
	message *clusterv1.MirrorFindings
	digest  uint64
}

// MirrorFindings returns nil if a mirror has none.
func (i *Image) MirrorFindings(mirror string) *clusterv1.MirrorFindings {
	return i.findings[mirror].message
}

// OffsetsHeld reports whether a topic is a copy whose mirror holds the offsets of groups back, or has a copy that they wait for
// and that was last complete before a time. The findings omit that while a copy catches up, or while the controller lacks the source.
func (i *Image) OffsetsHeld(topic ID, beforeMillis int64) bool {
	t := i.TopicByID(topic)
	if t == nil || !t.Mirroring() {
		return false
	}
	if len(i.Mirror(t.Mirror.GetMirror()).GetGroups()) == 0 {
		return false
	}
	lags := func(p *Partition) bool {
		synced := p.Mirror().GetProgress().GetSyncedMs()
		return synced > 0 && synced < beforeMillis
	}
	for other := range i.MirrorTopics(t.Mirror.GetMirror()) {
		if other.Mirroring() && other.Mirror.GetState() != clusterv1.MirrorState_MIRROR_STATE_STOPPED && slices.ContainsFunc(other.Partitions, lags) {
			return true
		}
	}
	return slices.ContainsFunc(i.MirrorFindings(t.Mirror.GetMirror()).GetNotes(), func(n *clusterv1.MirrorFindings_Note) bool {
		return n.GetCheck() == clusterv1.MirrorFindings_CHECK_OFFSETS
	})
}

// MirrorFindingsRecord returns the record that replaces the findings of a mirror.
func MirrorFindingsRecord(f *clusterv1.MirrorFindings) *Record {
	return &Record{Kind: &metadatav1.Record_MirrorFindings{MirrorFindings: f}}
}

func (d *Draft) setFindings(f *clusterv1.MirrorFindings) {
	if len(f.GetNotes())+len(f.GetLateWrites())+len(f.GetIncarnations()) == 0 || d.img.Mirror(f.GetMirror()) == nil {
		d.removeFindings(f.GetMirror())
		return
	}
	var c hashInput
	c.kind("mirror findings")
	c.message(1, f)
	findings := map[string]mirrorFindings{}
	maps.Copy(findings, d.img.findings)
	findings[f.GetMirror()] = mirrorFindings{f, c.sum()}
	d.img.findings = findings
}

func (d *Draft) removeFindings(mirror string) {
	d.img.findings = maps.Clone(d.img.findings)
	delete(d.img.findings, mirror)
}
