package replica

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Disks that return with less than they had, without a sign of that: a disk is replaced by an older copy of itself, or a flush has failed and the process
// ends before it can tell. One replica at a time does so, and another member of the ISR has everything.

// modelDisk is a copy of a broker's disk.
type modelDisk struct {
	log       modelLog
	watermark int64
}

// hasLost reports whether the broker may lack records that it had when it was last in sync.
func (b *modelBroker) hasLost() bool { return b.lossy || b.worn }

func (m *modelCluster) copyDisk(b *modelBroker) string {
	if b.broken || b.log.End() == 0 {
		return "nothing to copy"
	}
	l := b.log
	l.records, l.epochs = slices.Clone(l.records), slices.Clone(l.epochs)
	if lost := l.End() - l.synced; lost > 0 {
		l.losePower(l.End() - m.rnd.Int64N(lost+1))
	}
	l.synced = l.End()
	b.copy = &modelDisk{l, min(b.watermark, l.End())}
	return "copy"
}

// kill ends a broker's process. Its machine goes on.
func (m *modelCluster) kill(b *modelBroker) string {
	if slices.ContainsFunc(m.brokers, func(other *modelBroker) bool { return other.broken || other.hasLost() }) || !m.spare(b) {
		return "kill"
	}
	switch lost := b.log.End() - b.log.synced; {
	case b.copy != nil && b.copy.log.start == b.log.start: // clients were told what is deleted by what it had said
		b.log, b.watermark, b.copy, b.worn = b.copy.log, b.copy.watermark, nil, true
		m.reached["older disks"]++
		return "older disk"
	case lost > 0 && m.rnd.IntN(2) == 0:
		b.log.losePower(b.log.End() - m.rnd.Int64N(lost+1))
		b.watermark, b.worn = min(b.watermark, b.log.End()), true
		m.reached["flushes that failed unseen"]++
		return "failed flush"
	}
	return "kill"
}

// noteLosses looks whether a broker has again what it had lost, and whether a loss of power counts after all: a leader that begins to cache goes by what a
// follower has last told it.
func (m *modelCluster) noteLosses() {
	p := m.partition()
	if p == nil {
		return
	}
	for _, b := range m.brokers {
		if b.worn && b.up && provesInSync(p, b.id) && (!p.Durable || b.log.synced >= int64(len(m.committed))) {
			b.worn = false
		}
		b.lossy = b.lossy || b.dark && !p.Durable
	}
}

// absent are the brokers that are down, if the controller knows only that it does not hear them.
func (m *modelCluster) absent() map[int32]bool {
	absent := map[int32]bool{}
	for _, b := range m.brokers {
		absent[b.id] = m.deaf && !b.up
	}
	return absent
}

// logEnds is controller.Env.LogEnds: the replicas answer that know that nobody leads. As in a cluster, only the process of an active broker is asked.
func (m *modelCluster) logEnds(q controller.Inquiry) (map[int32]controller.LogEnd, bool) {
	ends, missing := map[int32]controller.LogEnd{}, q.Down > 0
	for _, id := range q.Replicas {
		b := m.broker(id)
		p := m.images[b.seen].Partition(m.topic, 0)
		registered := m.image().Broker(id)
		if !b.up || !registered.Active() || registered.Epoch != b.epoch || m.controllerCut[id] || p == nil || p.Leader != metadata.NoLeader || p.LeaderEpoch != q.LeaderEpoch {
			missing = true
			continue
		}
		ends[id] = controller.LogEnd{Epoch: lastEpoch(&b.log), Offset: b.log.End(), Start: b.log.start, Kept: b.kept, Failed: b.broken}
	}
	return ends, q.Enough(ends) || !missing
}

// compareLogs has the controller decide again when replicas may have answered.
func (m *modelCluster) compareLogs() {
	if p := m.partition(); p.Leader == metadata.NoLeader {
		m.decide(&clusterv1.Command{Kind: &clusterv1.Command_RepairPartitions{RepairPartitions: &clusterv1.RepairPartitions{}}})
		if m.partition().Leader != metadata.NoLeader {
			m.reached["logs compared"]++
		}
	}
}
