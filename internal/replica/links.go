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
	// silentChecks is how many consecutive checks must find no message: 1.5 to 2 seconds of silence.
	silentChecks = 3
)

// Link records the signs of life on the replication streams from one broker.
type Link struct {
	heard  atomic.Bool
	misses int // consecutive checks without a message; owned by watchLinks
}

// Heard records a message that shows that the peer receives what this broker sends.
func (l *Link) Heard() { l.heard.Store(true) }

// links is the state of this broker's links. The lists are sorted and immutable.
type links struct {
	all    sync.Map                // broker id to *Link
	silent atomic.Pointer[[]int32] // the active brokers that this one does not hear
	broken atomic.Pointer[[]int32] // see BrokenLinks
	lost   atomic.Pointer[[]int32] // while this node is isolated, the brokers that it does not hear; see deposed.go

	slowDisk atomic.Bool // Options.Slow at the last check that found a silent broker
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

// findSilent counts one check and returns the silent brokers. A late check means that this process was paused
// or starved and may not have read its streams, so the count restarts for every link that was healthy.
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

// reportLinks publishes and logs the broken links. A broker that has lost the controller reports only that
// link: it has been fenced without knowing it, and the other brokers have closed their idle streams to it.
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

// cutOff reports whether a follower leaves the ISR before replica.lag.time.max.ms: it is silent, writes wait
// for it, and the min ISR holds without the silent followers. A leader with a slow disk may be the cause of
// the silence itself.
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
