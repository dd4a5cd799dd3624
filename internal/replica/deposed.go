package replica

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// A broker whose link to the controller is down gets fenced without learning of it: its image still names it the
// leader, while the followers have moved on. Its clients would wait for their request timeouts, so the broker
// redirects them with ErrNotLeader while Options.Deposed returns true. The broker is then called deposed.
//
// A broker that receives nothing from any other node is called isolated. It cannot know whether it was replaced
// or the others have failed. It still serves the records that it has, but redirects the requests that would wait
// for an unreachable follower.

// lostChecks is how many consecutive link checks must find no message before an isolated broker regards a peer
// as unreachable. That takes 1 to 1.5 seconds.
const lostChecks = 2

// Deposed reports whether other brokers have taken over the replicated partitions that this broker's image
// still lists it as leading.
func (m *Manager) Deposed() bool { return m.deposed.Load() }

// Isolated reports whether this broker has lost contact with the quorum and with other brokers.
func (m *Manager) Isolated() bool { return len(load(&m.links.lost)) > 0 }

// Isolated reports whether this broker has lost contact with both the quorum and a member of the partition's
// ISR. A leader can then neither advance the high watermark nor remove that member from the ISR.
func (p *Partition) Isolated() bool { return slices.ContainsFunc(load(&p.manager.links.lost), p.InISR) }

// deposed reports whether producers, and consumers that would wait, must use another broker for the partition.
func (p *Partition) deposed(v *view) bool {
	return v.shared && (p.manager.deposed.Load() || p.Isolated())
}

// redirects reports whether the consumer that sent q must use another broker. A deposed broker redirects all
// consumers of a replicated partition, and an isolated broker only those that would wait for new records.
func (p *Partition) redirects(v *view, q *ReadRequest) bool {
	if !p.deposed(v) {
		return false
	}
	end, stable := p.watermarks(v.log)
	if q.Committed {
		end = stable
	}
	return p.manager.Deposed() || q.Offset >= end
}

// checkDeposed updates the results of Deposed and Isolated. While either is true, each call fails the waiting
// produce requests of the affected partitions with ErrNotLeader, and wakes their consumers. It skips internal
// topics, because ErrNotLeader would make a coordinator reload its state. Coordinators redirect their clients
// themselves.
func (m *Manager) checkDeposed(img *metadata.Image) {
	deposed := m.opts.Deposed != nil && m.opts.Deposed()
	wasDeposed := m.deposed.Swap(deposed)
	if deposed && !wasDeposed {
		m.opts.Logger.Warn("controller is unreachable but other nodes reach it; redirecting clients to other brokers")
	}
	lost := m.lostBrokers(img)
	if len(lost) > 0 && !m.Isolated() && !deposed {
		m.opts.Logger.Warn("node is isolated; redirecting waiting clients to other brokers", "unreachable", lost)
	}
	m.links.lost.Store(&lost)
	if !deposed && len(lost) == 0 {
		return
	}
	n := new(Notifications)
	for _, p := range m.all() {
		if v := p.view.Load(); v.err == nil && p.deposed(v) && !v.log.Options().Internal {
			p.mu.Lock()
			p.endWaitsLocked(n, ErrNotLeader)
			p.mu.Unlock()
		}
	}
	n.Send()
}

// lostBrokers returns the brokers from which no message has arrived for lostChecks link checks. It returns nil
// unless this broker has lost contact with the quorum.
func (m *Manager) lostBrokers(img *metadata.Image) (lost []int32) {
	if m.opts.Isolated == nil || !m.opts.Isolated() {
		return nil
	}
	for _, b := range img.Brokers() {
		if m.Link(b.ID).misses >= lostChecks {
			lost = append(lost, b.ID)
		}
	}
	return lost
}
