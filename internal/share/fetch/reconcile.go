package fetch

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
)

// reconcile returns a stored snapshot without the state of records that the log has lost, as after an unclean
// election. Their offsets are reused, so the group would otherwise skip the new records.
func (p *partition) reconcile(stateEpoch int32, s delivery.Snapshot) (delivery.Snapshot, error) {
	p.epochBound, p.agreed = s.EpochBound, s.Agreed()
	end, err := p.commonEnd(s)
	if end >= 0 {
		s.DueBelow = min(s.DueBelow, end) // it can exceed the offsets that were delivered
	}
	switch {
	case err != nil:
		return s, err
	case 0 <= end && end < s.End():
		p.m.o.Logger.Warn("truncating share partition state: log has lost records",
			"group", p.key.Group, "topic", p.source.Topic, "partition", p.key.Partition, "from", s.End(), "to", end)
		s = s.Truncate(end)
	case s.EpochBound > 0 && !p.outdatedEpochs(s): // otherwise the write adds what is missing
		return s, nil
	}
	return s, p.write(stateEpoch, delivery.Write{Snapshot: s})
}

// outdatedEpochs reports whether a write would change the delivery.Snapshot.Epochs, as after a reset that could not
// reach the leader.
func (p *partition) outdatedEpochs(s delivery.Snapshot) bool {
	epochs, err := p.recentEpochs(p.leaderEpoch.Load())
	return err != nil || s.End() > 0 && !slices.Equal(s.Epochs, delivery.WithAgreed(epochs, p.agreed)) // the write reports the error
}

// commonEnd returns the offset at which the log diverges from the log that a snapshot describes, or -1.
func (p *partition) commonEnd(s delivery.Snapshot) (int64, error) {
	offsets, err := p.source.Offsets()
	if err != nil {
		return 0, err
	}
	current := p.leaderEpoch.Load()
	if s.EpochBound == 0 && s.End() > offsets.End {
		s.EpochBound = current // earlier releases store no bound, but the loss is evident
	}
	if !s.Predates(current) {
		return -1, nil
	}
	return s.CommonEnd(p.epochEnd)
}

// recentEpochs returns the delivery.Snapshot.Epochs of a write in a leader epoch.
func (p *partition) recentEpochs(epoch int32) ([]delivery.Epoch, error) {
	if !sharestate.NeedsEpochs(p.m.o.Image(), p.key) {
		return nil, nil
	}
	return delivery.RecentEpochs(epoch, p.source.LogStart(), p.epochEnd)
}

func (p *partition) epochEnd(epoch int32) (int32, int64, error) { return p.source.EpochEnd(-1, epoch) }
