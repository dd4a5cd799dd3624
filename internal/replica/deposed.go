package replica

// A broker whose link to the controller is down gets fenced and cannot learn of it: its image still names it
// the leader, while the followers have moved on. Its clients would wait for their request timeouts, so the
// broker sends them away while Options.Deposed reports that state.

// Deposed reports whether other brokers have taken over the replicated partitions that this one still leads
// by its image.
func (m *Manager) Deposed() bool { return m.deposed.Load() }

// deposed reports whether clients must use another broker for the partition.
func (p *Partition) deposed(v *view) bool { return v.shared && p.m.deposed.Load() }

// checkDeposed updates Deposed. While it holds, each call releases the clients that wait. Coordinators are
// left alone: they detect the state themselves, and after ErrNotLeader they would wait for a new leader epoch.
func (m *Manager) checkDeposed() {
	deposed := m.o.Deposed != nil && m.o.Deposed()
	if was := m.deposed.Swap(deposed); deposed && !was {
		m.o.Logger.Warn("controller is unreachable but other nodes reach it; redirecting clients to other brokers")
	}
	if !deposed {
		return
	}
	n := new(Notifications)
	for _, p := range m.all() {
		p.mu.Lock()
		if v := p.view.Load(); v.err == nil && v.shared && !v.log.Options().Internal {
			p.endWaitsLocked(n, ErrNotLeader)
		}
		p.mu.Unlock()
	}
	n.Send()
}
