package replica

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// This file detects broken links between brokers. The controller cannot see them, because both brokers still
// send it heartbeats.
//
// Every active broker keeps a replication stream open to every other one and replies on it twice per
// second when idle. A reply requires traffic in both directions, so the silence of a peer means that the link is broken,
// whichever of the two leads a partition.

const (
	// linkCheckInterval matches the tick of the replication streams, so an idle broker wakes once for both.
	linkCheckInterval = 500 * time.Millisecond
	// silentChecks is how many consecutive checks must find no message from a broker before it is regarded as
	// silent. That takes 1.5 to 2 seconds.
	silentChecks = 3
)

// Link records whether messages arrive on the replication streams from one broker.
type Link struct {
	heard  atomic.Bool
	misses int // consecutive checks without a message; owned by watchLinks
}

// Heard records a message that shows that the peer receives what this broker sends.
func (l *Link) Heard() { l.heard.Store(true) }

// links is the state of this broker's links. The lists are sorted and immutable.
type links struct {
	all    sync.Map                // broker id to *Link
	silent atomic.Pointer[[]int32] // the active brokers that have sent no message for silentChecks checks
	broken atomic.Pointer[[]int32] // the silent brokers that BrokenLinks reports; see reportLinks
	lost   atomic.Pointer[[]int32] // the unreachable brokers while this broker is isolated; see deposed.go

	slowDisk atomic.Bool // the last check found a silent broker while this broker's own disk was slow
}

func load(list *atomic.Pointer[[]int32]) []int32 {
	if ids := list.Load(); ids != nil {
		return *ids
	}
	return nil
}

// Link returns the link to a broker.
func (m *Manager) Link(broker int32) *Link {
	l, ok := m.links.all.Load(broker)
	if !ok {
		l, _ = m.links.all.LoadOrStore(broker, new(Link))
	}
	return l.(*Link)
}

// BrokenLinks returns the brokers with which this one has lost contact. The caller must not change the list.
func (m *Manager) BrokenLinks() []int32 { return load(&m.links.broken) }

func (m *Manager) silent(broker int32) bool { return slices.Contains(load(&m.links.silent), broker) }

// watchLinks is the goroutine of Run that checks the links.
func (m *Manager) watchLinks(ctx context.Context) {
	for {
		wait := clock.UntilTick(linkCheckInterval)
		due := time.Now().Add(wait)
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		img := m.img.Load()
		silent := m.findSilent(img, time.Since(due) > linkCheckInterval/2)
		m.checkDeposed(img)
		before := load(&m.links.silent)
		m.links.slowDisk.Store(len(silent) > 0 && m.opts.Slow())
		m.links.silent.Store(&silent)
		m.reportLinks(img, silent)
		if len(silent) > 0 || len(before) > 0 {
			m.rescan.Store(true)
			chans.Signal(m.isrWake)
		}
		if slices.ContainsFunc(silent, func(id int32) bool { return !slices.Contains(before, id) }) {
			m.redirectReaders()
		}
	}
}

// findSilent updates the number of missed checks of each link, and returns the silent brokers. late means that
// this check is overdue: the process was paused or starved and may not have read its streams, so the count
// restarts for every link that was healthy.
func (m *Manager) findSilent(img *metadata.Image, late bool) (silent []int32) {
	self := img.Broker(m.opts.NodeID)
	for _, b := range img.Brokers() {
		l := m.Link(b.ID)
		expected := img.Replicates() && self != nil && self.Active() && b != self && b.Active()
		if l.heard.Swap(false) || !expected || late && l.misses < silentChecks {
			l.misses = 0
			continue
		}
		l.misses = min(l.misses+1, silentChecks)
		if l.misses == silentChecks {
			silent = append(silent, b.ID)
		}
	}
	return silent
}

// reportLinks publishes and logs the broken links. A broker whose lease has expired reports at most its link to
// the controller: it has been fenced without knowing it, and the other brokers have closed their idle streams to
// it.
func (m *Manager) reportLinks(img *metadata.Image, silent []int32) {
	broken := silent
	if len(silent) > 0 && !m.opts.Lease() {
		controller, _ := img.Controller()
		broken = slices.DeleteFunc(slices.Clone(silent), func(id int32) bool { return id != controller })
	}
	before := m.BrokenLinks()
	m.links.broken.Store(&broken)
	for _, id := range broken {
		if !slices.Contains(before, id) {
			m.opts.Logger.Warn("link to broker is down",
				"broker", m.opts.NodeID, "peer", id, "peer_address", img.Broker(id).RaftAddr,
				"advice", "check the network between the two nodes")
		}
	}
	for _, id := range before {
		if b := img.Broker(id); b != nil && b.Active() && !slices.Contains(silent, id) {
			m.opts.Logger.Info("link to broker is up again", "broker", m.opts.NodeID, "peer", id)
		}
	}
}

// cutOff reports whether a follower must leave the ISR without waiting for replica.lag.time.max.ms. That is the
// case if the follower is silent, it lacks some of the leader's records, and at least min.insync.replicas ISR
// members are not silent. The result is false while the leader's disk is slow, because the leader may then be
// the cause of the silence.
func (l *leadership) cutOff(f *follower, m *moment) bool {
	if !slices.Contains(m.silent, f.id) || l.claim(m, f.end, f.synced) >= m.end || m.slow {
		return false
	}
	heard := 0
	for _, id := range l.isr {
		if !slices.Contains(m.silent, id) {
			heard++
		}
	}
	return heard >= l.minISR
}
