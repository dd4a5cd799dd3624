package replica

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// failLog has the log of a broker fail, or takes what follows from that a step further. What is in the log stays there: a restart of the broker recovers it,
// unless it was made anew.
func (m *modelCluster) failLog(b *modelBroker) string {
	p := m.images[b.seen].Partition(m.topic, 0)
	switch {
	case !b.up || p == nil || !slices.Contains(p.Replicas, b.id):
		return "no log"
	case !b.broken && (m.rnd.IntN(4) > 0 || m.lastCopyIsUnknown()):
		return m.assign(b) // no log fails then: with all copies gone nothing can be kept
	case !b.broken:
		b.broken, b.brokenIn, b.lead, b.fetch = true, p.LeaderEpoch, nil, nil
		m.reached["logs that failed"]++
		return "the log fails"
	}
	return m.reportFailed(b)
}

// lastCopyIsUnknown reports whether the controller cannot know which replicas have all records: one has lost some and it is not told yet, or all that it
// counted on have.
func (m *modelCluster) lastCopyIsUnknown() bool {
	p := m.partition()
	return len(p.ISR)+len(p.ELR) == 0 || slices.ContainsFunc(m.brokers, (*modelBroker).hasLost)
}

// reportFailed tells the controller of a log that has failed. A report may come late, or twice.
func (m *modelCluster) reportFailed(b *modelBroker) string {
	if m.controllerCut[b.id] {
		return "report waits"
	}
	if b.report == nil || m.rnd.IntN(4) > 0 {
		b.report = &clusterv1.FailReplicas{BrokerId: b.id, BrokerEpoch: b.epoch, Partitions: []*clusterv1.FailReplicas_Partition{{
			TopicId: m.topic[:], LeaderEpoch: m.images[b.seen].Partition(m.topic, 0).LeaderEpoch,
		}}}
	}
	m.decide(&clusterv1.Command{Kind: &clusterv1.Command_FailReplicas{FailReplicas: b.report}})
	return "report"
}

// renew recovers a log that has failed, or makes it anew, as soon as the broker's image allows it.
func (m *modelCluster) renew(b *modelBroker, p *metadata.Partition) {
	if !b.broken || !renewable(p, b.id, b.brokenIn) {
		return
	}
	b.broken, b.kept = false, false
	if m.rnd.IntN(2) == 0 {
		m.reached["logs made anew"]++
		b.log, b.watermark, b.keptTo, b.copy = modelLog{}, 0, 0, nil
		return
	}
	m.reached["logs recovered"]++
	if lost := b.log.End() - b.log.synced; lost > 0 {
		b.log.losePower(b.log.End() - m.rnd.Int64N(lost+1))
	}
	b.log.synced = b.log.End()
	b.watermark = min(b.watermark, b.log.End())
	b.keptTo = b.watermark
}

// assign reports where the broker's log is, if that is not known.
func (m *modelCluster) assign(b *modelBroker) string {
	p := m.images[b.seen].Partition(m.topic, 0)
	if dir, _ := p.Directory(b.id); b.broken || m.controllerCut[b.id] || dir != metadata.LostDirectory {
		return "the log is where it was"
	}
	own := modelDirectory(b.id)
	m.decide(&clusterv1.Command{Kind: &clusterv1.Command_AssignDirectories{AssignDirectories: &clusterv1.AssignDirectories{
		BrokerId: b.id, BrokerEpoch: b.epoch, Assignments: []*clusterv1.AssignDirectories_Assignment{{TopicId: m.topic[:], DirectoryId: own[:]}},
	}}})
	return "assign"
}

// healLogs brings failed logs back: a report is enough where another replica has all records, else the broker is restarted.
func (m *modelCluster) healLogs(round int) {
	for _, b := range m.brokers {
		p := m.images[b.seen].Partition(m.topic, 0)
		switch {
		case p == nil || !slices.Contains(p.Replicas, b.id):
		case b.broken && round > 20:
			b.broken = false
			m.see(b, b.seen)
		case b.broken:
			m.reportFailed(b)
		default:
			m.assign(b)
		}
	}
}

// setStorage changes what the controller knows of a broker's disk.
func (m *modelCluster) setStorage(b *modelBroker, is clusterv1.Storage) string {
	m.decide(&clusterv1.Command{Kind: &clusterv1.Command_SetStorage{SetStorage: &clusterv1.SetStorage{
		BrokerId: b.id, BrokerEpoch: m.image().Broker(b.id).Epoch, Storage: is,
	}}})
	return "disk"
}
