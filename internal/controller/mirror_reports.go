package controller

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// maxAborted bounds how many of the transactions aborted at a cutover are listed in a partition's mirror state.
const maxAborted = 100

// reportMirror applies a broker's reports about mirrored partitions. It ignores a report whose leader epoch is
// not the partition's current one. The broker repeats a report until the metadata shows its effect.
func (d *decision) reportMirror(c *clusterv1.ReportMirror) (*clusterv1.Answer, *metadata.Error) {
	for _, r := range c.GetPartitions() {
		id, _ := toID(r.GetTopicId())
		t, p := d.img.TopicByID(id), d.img.Partition(id, r.GetIndex())
		if p == nil || p.LeaderEpoch != r.GetLeaderEpoch() {
			continue
		}
		switch phase := p.Mirror().GetPhase(); {
		case phase == clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING && r.GetTruncated():
			if r.GetEmptied() {
				d.dropEmptied(t, p, c.GetBrokerId())
			}
			d.confirmTruncation(id, d.img.Partition(id, p.Index), c.GetBrokerId())
		case p.Leader != c.GetBrokerId():
		case phase == clusterv1.MirrorPhase_MIRROR_PHASE_COPYING:
			d.reportCopying(t, p, r, c.GetNowMs())
		case phase == clusterv1.MirrorPhase_MIRROR_PHASE_SEALING:
			d.reportSealing(id, p, r)
		}
	}
	return d.ok(), nil
}

// dropEmptied removes a replica whose log has restarted at offset 0 from the ISR and ELR, unless it is the last
// member of the ISR. The others may have kept records, and their high watermark must not count on this replica. It
// rejoins when it has fetched. A repeated report changes nothing, because the replica may have rejoined since.
func (d *decision) dropEmptied(t *metadata.Topic, p *metadata.Partition, broker int32) {
	emptied := func(b int32) bool { return b == broker }
	n := *p
	n.ISR, n.ELR = without(p.ISR, emptied), without(p.ELR, emptied)
	if len(n.ISR) == 0 || sameState(p, &n) || !slices.Contains(p.Mirror().GetUnconfirmed(), broker) {
		return
	}
	elected, _ := d.election(t, &n).next(&n)
	elected.PartitionEpoch = p.PartitionEpoch + 1
	d.emitAndApply(d.changeRecord(t.ID, p, elected))
}

// confirmTruncation records that a broker has truncated its log for a reversed mirror, and starts the copying
// phase once all replicas have confirmed. It does not wait for replicas that were removed after the truncation
// started, nor for replicas added since then, which have only the leader's records. It does wait until the
// leader has cut the records in the object store.
func (d *decision) confirmTruncation(topic metadata.ID, p *metadata.Partition, broker int32) {
	state := proto.CloneOf(p.Mirror())
	state.Unconfirmed = without(state.GetUnconfirmed(), func(b int32) bool { return b == broker || !slices.Contains(p.Replicas, b) })
	switch {
	case len(state.GetUnconfirmed()) == 0 && !p.CutsTier():
		d.emitAndApply(d.phaseRecords(topic, p, &clusterv1.MirrorPartition{Phase: clusterv1.MirrorPhase_MIRROR_PHASE_COPYING}, 0)...)
	case !proto.Equal(state, p.Mirror()):
		d.emitAndApply(metadata.MirrorPartitionRecord(topic, p.Index, state))
	}
}

func (d *decision) reportCopying(t *metadata.Topic, p *metadata.Partition, r *clusterv1.ReportMirror_Partition, now int64) {
	state := withProgress(p.Mirror(), r.GetProgress())
	raise, raises := r.GetRequest().(*clusterv1.ReportMirror_Partition_RaiseEpoch)
	switch {
	case raises && raise.RaiseEpoch >= p.LeaderEpoch && raise.RaiseEpoch <= maxSourceEpoch:
		d.emitAndApply(d.phaseRecords(t.ID, p, state, raise.RaiseEpoch+metadata.MirrorHeadroom)...)
	case !proto.Equal(state, p.Mirror()):
		d.emitAndApply(metadata.MirrorPartitionRecord(t.ID, p.Index, state))
	}
	if r.GetStop() != "" && t.Mirror.GetState() != stopped {
		d.emitAndApply(d.stateRecord(t, stopped, r.GetStop(), now))
	}
}

func (d *decision) reportSealing(topic metadata.ID, p *metadata.Partition, r *clusterv1.ReportMirror_Partition) {
	state := withProgress(p.Mirror(), r.GetProgress())
	// Keep the report with the most aborted transactions. A later leader finds fewer open transactions if an
	// earlier leader has already written some of the abort markers.
	if a := r.GetAborting(); a.GetCount() > state.GetAbortedCount() {
		state.Aborted, state.AbortedCount = nil, a.GetCount()
		for _, txn := range a.GetTransactions()[:min(len(a.GetTransactions()), maxAborted)] {
			state.Aborted = append(state.Aborted, &clusterv1.MirrorTransaction{
				ProducerId: txn.GetProducerId(), ProducerEpoch: txn.GetProducerEpoch(), FirstOffset: txn.GetFirstOffset(),
			})
		}
	}
	switch {
	case r.GetSealed() != nil:
		state.Phase, state.Point = clusterv1.MirrorPhase_MIRROR_PHASE_OPEN, knownPoint(r.GetSealed())
		d.emitAndApply(d.phaseRecords(topic, p, state, 0)...)
	case !proto.Equal(state, p.Mirror()):
		d.emitAndApply(metadata.MirrorPartitionRecord(topic, p.Index, state))
	}
}

// withProgress returns a copy of state with the progress p. If p is nil, the copy keeps the previous progress.
func withProgress(state *clusterv1.MirrorPartition, p *clusterv1.MirrorProgress) *clusterv1.MirrorPartition {
	state = proto.CloneOf(state)
	if p != nil {
		state.Progress = &clusterv1.MirrorProgress{
			SourceEnd: p.GetSourceEnd(), SourceEpoch: min(p.GetSourceEpoch(), maxSourceEpoch),
			SyncedOffset: p.GetSyncedOffset(), SyncedMs: p.GetSyncedMs(), BeganMs: p.GetBeganMs(), BeganOffset: p.GetBeganOffset(),
		}
	}
	return state
}
