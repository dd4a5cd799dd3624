package replica

import (
	"context"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// This file asks the controller for changes of in-sync sets (ISR). One request is under way at a time, for all partitions that want a change.

// ISRChange is a change of a partition's ISR, and the controller's answer.
type ISRChange struct {
	TopicID        metadata.ID
	Partition      int32
	LeaderEpoch    int32
	PartitionEpoch int32
	ISR            []ISRMember
	// Durable: every member has flushed all that was acknowledged, and records are acknowledged only when they are flushed.
	Durable bool
	// Recovering extends the recovery from an unclean election.
	Recovering bool

	// The answer: Kafka's error code, and the state after the change.
	Code              int16
	NewPartitionEpoch int32
	NewISR            []int32

	of  *Partition
	was []int32 // the ISR before
}

// ISRMember is a replica that is to be in the ISR.
type ISRMember struct {
	Broker int32
	// BrokerEpoch is that of the process that was seen to have caught up, 0 if the member was in the ISR and has not fetched in this leader epoch.
	BrokerEpoch int64
}

// isrPause is how long the manager waits before it sends a request again whose outcome is not known.
const isrPause = 50 * time.Millisecond

// changeISRLocked queues a change of the partition's ISR if one is due. A fetch, the clock, or a new image can be the reason. keep says that no replica
// is to be taken out for its lag, because only the scan does that.
func (p *Partition) changeISRLocked(m *moment, keep bool) {
	p.lead.inherited = p.lead.recovering && p.inheritsTransactionLocked()
	members := p.lead.change(p.hw.Load(), m, keep)
	if members == nil {
		return
	}
	c := &ISRChange{TopicID: p.TopicID, Partition: p.Index, LeaderEpoch: p.want.epoch, PartitionEpoch: p.lead.partitionEpoch, Durable: p.lead.askedDurable, of: p, was: p.lead.isr}
	c.Recovering = p.lead.inherited
	for _, member := range members {
		c.ISR = append(c.ISR, ISRMember{member.id, member.brokerEpoch})
	}
	p.m.mu.Lock()
	p.m.isrChanges = append(p.m.isrChanges, c)
	p.m.mu.Unlock()
	signal(p.m.isrWake)
}

// changeISRs sends queued changes, and looks for followers that have not caught up for too long, until ctx ends.
func (m *Manager) changeISRs(ctx context.Context) {
	scan := time.NewTicker(max(m.o.MaxLag/2, time.Millisecond))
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
			if err := m.o.ChangeISRs(ctx, changes); err == nil {
				if changes = m.takeISRs(changes); len(changes) == 0 {
					break
				}
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(isrPause): // the changes may have been carried out: the same are asked for again
			}
		}
	}
}

// current leaves out changes that a newer image has settled.
func current(changes []*ISRChange) []*ISRChange {
	var left []*ISRChange
	for _, c := range changes {
		c.of.mu.Lock()
		if l := c.of.lead; l != nil && c.of.want.epoch == c.LeaderEpoch && l.partitionEpoch == c.PartitionEpoch {
			left = append(left, c)
		}
		c.of.mu.Unlock()
	}
	return left
}

// joinersChanged reports whether other brokers may enter ISRs than by an image before. The replicas of those that may now can have caught up earlier, and
// writes may wait for those of the ones that may no longer. An idle partition has no other reason to look at them again.
func joinersChanged(before, img *metadata.Image) bool {
	may := func(b *metadata.Broker) bool { return b != nil && b.Active() && b.KeepsUp() }
	return slices.ContainsFunc(img.Brokers(), func(b *metadata.Broker) bool {
		old := before.Broker(b.ID)
		return may(b) != may(old) || may(b) && b.Epoch != old.Epoch
	})
}

// scanISRs looks at all partitions that this broker leads and others follow; keep is that of changeISRLocked.
func (m *Manager) scanISRs(keep bool) {
	n, slow := new(Notifications), m.o.Slow()
	for _, p := range m.all() {
		p.mu.Lock()
		if v := p.view.Load(); p.lead != nil && len(p.lead.followers) > 0 && v.err == nil {
			moment := p.momentLocked(v)
			moment.slow = slow
			p.lead.noteEarly(&moment)
			p.advanceLocked(n)
			p.changeISRLocked(&moment, keep)
		}
		p.mu.Unlock()
	}
	n.Send()
}

// minISR returns the min ISR of a partition whose topic has the settings c. Elections rely on it from metadata.LevelReplication on, and the controller
// takes it from the metadata, so the leader does too.
func (m *Manager) minISR(topic metadata.ID, part *metadata.Partition, c *config.Topic) int {
	img := m.img.Load()
	if t := img.TopicByID(topic); t != nil && img.Replicates() {
		return img.MinISR(t, part)
	}
	return int(c.MinISR(len(part.Replicas)))
}

// noteISR counts a change that the controller has made.
func (m *Manager) noteISR(c *ISRChange) (entered, left bool) {
	lacks := func(of []int32) func(int32) bool { return func(id int32) bool { return !slices.Contains(of, id) } }
	entered, left = slices.ContainsFunc(c.NewISR, lacks(c.was)), slices.ContainsFunc(c.was, lacks(c.NewISR))
	if left {
		m.m.isrShrinks.Inc()
	}
	if entered {
		m.m.isrExpands.Inc()
	}
	if left || entered {
		m.o.Logger.Debug("partition ISR changed", "topic", c.of.Topic, "partition", c.Partition, "old_isr", c.was, "new_isr", c.NewISR)
	}
	return entered, left
}

// takeISRs looks at the controller's answers, and returns the changes that are to be asked for again.
func (m *Manager) takeISRs(changes []*ISRChange) (again []*ISRChange) {
	n := new(Notifications)
	grown, shrunk := 0, 0
	for _, c := range changes {
		p := c.of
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
			if p.lead.answered(c.PartitionEpoch, c.NewPartitionEpoch, c.Code) {
				again = append(again, c)
			}
			p.advanceLocked(n)
		}
		p.mu.Unlock()
	}
	n.Send()
	if grown+shrunk > 0 {
		m.o.Logger.Info("ISRs changed", "expanded", grown, "shrunk", shrunk)
	}
	return again
}
