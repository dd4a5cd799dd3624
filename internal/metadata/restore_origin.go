package metadata

import (
	"slices"

	"google.golang.org/protobuf/proto"

	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// RestoreOrigin describes the restore point that this cluster was bootstrapped from. It is nil for other clusters.
func (i *Image) RestoreOrigin() *metadatav1.RestoreOrigin { return i.restoreOrigin }

// RestoreOriginRecord returns the record that sets the origin.
func RestoreOriginRecord(o *metadatav1.RestoreOrigin) *Record {
	return &Record{Kind: &metadatav1.Record_RestoreOrigin{RestoreOrigin: o}}
}

// ReleaseRestoreSource returns the record with which a fork stays independent of the source, although it borrows objects
// again. It returns nil if there is no source, or if it is still needed.
func (i *Image) ReleaseRestoreSource() *Record {
	if i.restoreOrigin == nil || i.NeedsRestoreSource() {
		return nil
	}
	origin := proto.CloneOf(i.restoreOrigin)
	origin.Released = true
	return RestoreOriginRecord(origin)
}

// RestoredEnd returns the offset below which the records of an internal topic's partition are from the source of a
// cluster restore. It is 0 for all other partitions.
func (i *Image) RestoredEnd(topic ID, index int32) int64 {
	for _, ends := range i.restoreOrigin.GetEnds() {
		if toID(ends.GetTopicId()) == topic && int(index) < len(ends.GetOffsets()) {
			return ends.GetOffsets()[index]
		}
	}
	return 0
}

// NeedsRestoreSource reports whether a restored cluster still reads the objects of its source, because logs are being
// downloaded or tiered records are being copied. It visits all partitions.
func (i *Image) NeedsRestoreSource() bool {
	if i.restoreOrigin == nil || i.restoreOrigin.GetReleased() {
		return false
	}
	borrows := func(p *Partition) bool { return p.Tier().Borrows(i.clusterID) }
	for t := range i.Topics() {
		if t.Restore != nil && t.Restore.WholeCluster && (t.Restore.Active() || slices.ContainsFunc(t.Partitions, borrows)) {
			return true
		}
	}
	return false
}
