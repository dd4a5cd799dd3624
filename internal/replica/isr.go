package replica

import (
	"context"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
)

// This file proposes ISR changes to the controller. One request is in flight at a time, and it carries the
// changes of all partitions.

// ISRChange is a proposed change of a partition's ISR, and the controller's response.
type ISRChange struct {
	TopicID        metadata.ID
	Partition      int32
	LeaderEpoch    int32
	PartitionEpoch int32
	ISR            []ISRMember
	// Durable means that every member has flushed all acknowledged records, and that records are acknowledged
	// only after a flush.
	Durable bool
	// Recovering asks the controller to keep the partition in the recovering state that follows an unclean
	// election; see leadership.inherited.
	Recovering bool
	// Stamp is the stamp of the leader's log; see Manager.checkStamp.
	Stamp int32

	// The response: a Kafka error code, and the state after the change.
	Code              int16
	NewPartitionEpoch int32
	NewISR            []int32

	partition *Partition
	oldISR    []int32
}

// ISRMember is a member of a proposed ISR.
type ISRMember struct {
	Broker int32
	// BrokerEpoch identifies the process that has caught up. It is 0 for an existing member that has not
	// fetched in this leader epoch.
	BrokerEpoch int64
}

// isrPause is the delay before a request with an unknown outcome is sent again.
const isrPause = 50 * time.Millisecond

// changeISRLocked queues a change of the partition's ISR if one is due. It runs after a fetch, on a timer, and
// after a new image. If keep is set, no replica is removed for lagging; only the periodic scan does that.
func (p *Partition) changeISRLocked(m *moment, keep bool) {
	p.lead.inherited = p.lead.recovering && p.inheritsTransactionLocked()
	members := p.lead.change(p.hw.Load(), m, keep)
	if members == nil {
		return
	}
	c := &ISRChange{TopicID: p.TopicID, Partition: p.Index, LeaderEpoch: p.want.epoch, PartitionEpoch: p.lead.partitionEpoch, Durable: p.lead.proposedDurable, partition: p, oldISR: p.lead.isr}
	c.Recovering = p.lead.inherited
	c.Stamp = p.log.Stamp()
	for _, member := range members {
		c.ISR = append(c.ISR, ISRMember{member.id, member.brokerEpoch})
	}
	p.manager.mu.Lock()
	p.manager.isrChanges = append(p.manager.isrChanges, c)
	p.manager.mu.Unlock()
	chans.Signal(p.manager.isrWake)
}

// changeISRs sends the queued changes and scans for lagging followers, until ctx ends.
func (m *Manager) changeISRs(ctx context.Context) {
	scan := time.NewTicker(max(m.opts.MaxLag/2, time.Millisecond))
	defer scan.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-scan.C:
			m.scanISRs(false)
		case <-m.isrWake:
			if m.rescan.Swap(false) {
				m.scanISRs(true)
			}
		}
		m.mu.Lock()
		changes := m.isrChanges
		m.isrChanges = nil
		m.mu.Unlock()
		for changes = current(changes); len(changes) > 0; changes = current(changes) {
			if err := m.opts.ChangeISRs(ctx, changes); err == nil {
				if changes = m.takeISRs(changes); len(changes) == 0 {
					break
				}
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(isrPause): // the controller may have applied the changes, so retry them unchanged
			}
		}
	}
}

// current returns the changes that no newer image has superseded.
func current(changes []*ISRChange) []*ISRChange {
	var left []*ISRChange
	for _, c := range changes {
		c.partition.mu.Lock()
		if l := c.partition.lead; l != nil && c.partition.want.epoch == c.LeaderEpoch && l.partitionEpoch == c.PartitionEpoch {
			left = append(left, c)
		}
		c.partition.mu.Unlock()
	}
	return left
}

// joinersChanged reports whether the set of brokers that may join an ISR differs between two images. A newly
// eligible broker may have caught up earlier, and writes may be waiting for a broker that is no longer
// eligible. Nothing else would make an idle partition check its followers again.
func joinersChanged(before, img *metadata.Image) bool {
	may := func(b *metadata.Broker) bool { return b != nil && b.Active() && b.KeepsUp() }
	return slices.ContainsFunc(img.Brokers(), func(b *metadata.Broker) bool {
		old := before.Broker(b.ID)
		return may(b) != may(old) || may(b) && (b.Epoch != old.Epoch || !slices.Equal(b.Directories, old.Directories) || !slices.Equal(b.Impaired, old.Impaired))
	})
}

// scanISRs checks the ISR of every replicated partition that this broker leads, and queues the changes that are
// due. If keep is set, no replica is removed for lagging.
func (m *Manager) scanISRs(keep bool) {
	n, slow := new(Notifications), m.opts.Slow()
	for _, p := range m.all() {
		p.mu.Lock()
		if v := p.view.Load(); p.lead != nil && (len(p.lead.followers) > 0 || p.endsRecoveryLocked()) && v.err == nil {
			moment := p.momentLocked(v)
			moment.slow = slow
			p.lead.noteEarly(&moment)
			p.lead.forgetOffline(&moment)
			p.advanceLocked(n)
			p.changeISRLocked(&moment, keep)
		}
		p.mu.Unlock()
	}
	n.Send()
}

// endsRecoveryLocked reports whether the leader of a partition with one replica must end its recovery, for example from
// the loss of its disk or from a snapshot. Only the scan can do that, because the leader receives no fetches.
func (p *Partition) endsRecoveryLocked() bool {
	return (p.lead.recovering || p.lead.restamped) && p.manager.img.Load().Replicates()
}

// minISR returns the effective min.insync.replicas of a partition whose topic has the settings c. From
// metadata.LevelReplication on, elections rely on the leader and the controller using the same value, so both
// read it from the metadata.
func (m *Manager) minISR(topic metadata.ID, part *metadata.Partition, c *config.Topic) int {
	img := m.img.Load()
	if t := img.TopicByID(topic); t != nil && img.Replicates() {
		return img.MinISR(t, part)
	}
	return int(c.MinISR(len(part.Replicas)))
}

// noteISR counts and logs a change that the controller has accepted.
func (m *Manager) noteISR(c *ISRChange) (entered, left bool) {
	lacks := func(of []int32) func(int32) bool { return func(id int32) bool { return !slices.Contains(of, id) } }
	entered, left = slices.ContainsFunc(c.NewISR, lacks(c.oldISR)), slices.ContainsFunc(c.oldISR, lacks(c.NewISR))
	if left {
		m.metrics.isrShrinks.Inc()
	}
	if entered {
		m.metrics.isrExpands.Inc()
	}
	if left || entered {
		m.opts.Logger.Debug("partition ISR changed", "topic", c.partition.Topic, "partition", c.Partition, "old_isr", c.oldISR, "new_isr", c.NewISR)
	}
	return entered, left
}

// takeISRs applies the controller's responses, and returns the changes to retry.
func (m *Manager) takeISRs(changes []*ISRChange) (again []*ISRChange) {
	n := new(Notifications)
	grown, shrunk := 0, 0
	for _, c := range changes {
		p := c.partition
		p.mu.Lock()
		if p.lead != nil && p.want.epoch == c.LeaderEpoch {
			if c.Code == metadata.CodeNone {
				entered, left := m.noteISR(c)
				if entered {
					grown++
				}
				if left {
					shrunk++
				}
			}
			if p.lead.handleResponse(c.PartitionEpoch, c.NewPartitionEpoch, c.Code) {
				again = append(again, c)
			}
			p.advanceLocked(n)
		}
		p.mu.Unlock()
	}
	n.Send()
	if grown+shrunk > 0 {
		m.opts.Logger.Info("ISRs changed", "expanded", grown, "shrunk", shrunk)
	}
	return again
}
