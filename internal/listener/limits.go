package listener

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Limits bound client connections. 0 means no limit, and a negative connection count admits none. In any case,
// a fifth of the process's file descriptors is kept for the logs and the other nodes.
type Limits struct {
	Connections  int            // max.connections: a further connection waits until one has closed
	PerIP        int            // max.connections.per.ip: a further connection is closed
	PerIPOf      map[string]int // max.connections.per.ip.overrides: PerIP for individual addresses
	CreationRate int            // max.connection.creation.rate: connections per second; further ones wait

	PerPort map[string]PortLimits // by listener name, in addition to the overall limits
	Exempt  string                // the listener, if any, to which Connections and CreationRate do not apply, so that operators can connect

	files int // connections that the file descriptor limit allows; 0 means no limit

	CreationRatePerIP   int            // default connection_creation_rate quota per address and second; further ones are rejected
	CreationRatePerIPOf map[string]int // the quotas of individual addresses
}

// PortLimits bound the connections to one port, in the same way as Limits.
type PortLimits struct{ Connections, CreationRate int }

// SetLimits changes the limits. Open connections stay open. It may be called at any time.
func (l *Listener) SetLimits(n Limits) {
	n.files = vfs.FileLimit() / 5 * 4
	l.mu.Lock()
	l.limits = n
	l.mu.Unlock()
	l.changed()
}

// connections returns the limit on all open connections that applies to a new connection to a listener, or 0
// for none.
func (n *Limits) connections(listener string) int {
	most := n.Connections
	if listener == n.Exempt {
		most = 0
	}
	if n.files > 0 && (most == 0 || most > n.files) {
		return n.files
	}
	return most
}

// changed wakes the accept loops that wait for a connection to close or for new limits.
func (l *Listener) changed() {
	for _, p := range l.ports {
		chans.Signal(p.wake)
	}
}

// Reasons why a connection is rejected or delayed. They are the values of the metrics' reason label.
const (
	byStop  = "stopping"
	byIP    = "max.connections.per.ip"
	byTotal = "max.connections"
	byRate  = "max.connection.creation.rate"
	byQuota = "connection_creation_rate"
)

// maxRejected bounds the rejected connections that stay open until the next tick.
const maxRejected = 1000

// admit admits an accepted connection, or rejects it and returns false:
//   - If its address has too many connections, it is closed immediately.
//   - If its address opens connections too fast, it is closed at the next tick, which slows down a client that
//     reconnects immediately (KIP-612).
//   - If a connection limit or the overall creation rate is reached, it waits, and is closed only if the
//     listener stops. Later connections stay in the kernel's accept queue, so a flood costs no more than this
//     one.
func (l *Listener) admit(ctx context.Context, p *port, nc net.Conn) bool {
	host := hostOf(nc.RemoteAddr())
	for {
		l.mu.Lock()
		why, text, wait := l.checkLimitsLocked(p, host, time.Now())
		if why == "" {
			l.addLocked(p, nc, host)
			l.mu.Unlock()
			return true
		}
		if why == byQuota && len(l.rejected) < maxRejected {
			l.rejected = append(l.rejected, nc)
			nc = nil
		}
		l.mu.Unlock()
		if why == byStop || why == byIP || why == byQuota {
			if nc != nil {
				nc.Close()
			}
			l.metrics.rejected.WithLabelValues(why).Inc()
			l.warn("rejected connection", "client", host, "reason", text)
			return false
		}
		if why == byTotal {
			l.placeNeeded.Store(true)
		}
		l.warn("delaying new connections", "client", nc.RemoteAddr().String(), "reason", text)
		began := time.Now()
		l.awaitChange(ctx, p, wait)
		l.metrics.blocked.WithLabelValues(why).Add(time.Since(began).Seconds())
	}
}

// awaitChange waits until a connection ends or the limits change, at most for d if that is not 0.
func (l *Listener) awaitChange(ctx context.Context, p *port, d time.Duration) {
	var up <-chan time.Time
	if d > 0 {
		t := time.NewTimer(d)
		defer t.Stop()
		up = t.C
	}
	select {
	case <-p.wake:
	case <-up:
	case <-ctx.Done():
		l.mu.Lock()
		l.draining = true
		l.mu.Unlock()
	}
}

// checkLimitsLocked returns why a connection from host is not admitted, or "" if it is. If waiting helps, wait is
// how long.
func (l *Listener) checkLimitsLocked(p *port, host string, now time.Time) (why, text string, wait time.Duration) {
	n := &l.limits
	own := n.PerPort[p.Endpoint.Name]
	perIP, ownIP := n.PerIPOf[host]
	if !ownIP {
		perIP = n.PerIP
	}
	most := n.connections(p.Endpoint.Name)
	switch {
	case l.draining:
		return byStop, "the server is shutting down", 0
	case perIP != 0 && l.perIP[host] >= perIP:
		return byIP, fmt.Sprintf("%d connections from %s are open (%s)", l.perIP[host], host, byIP), 0
	case most != 0 && len(l.clients) >= most:
		return byTotal, fmt.Sprintf("%d connections are open (%s, or 80%% of the open file limit)", len(l.clients), byTotal), tickTime
	case own.Connections != 0 && p.open >= own.Connections:
		return byTotal, fmt.Sprintf("%d connections to listener %s are open (its %s)", p.open, p.Endpoint.Name, byTotal), tickTime
	}
	if own.CreationRate > 0 {
		if wait := p.rate.wait(now, own.CreationRate); wait > 0 {
			return byRate, fmt.Sprintf("more than %d connections per second to listener %s (its %s)", own.CreationRate, p.Endpoint.Name, byRate), wait
		}
	}
	counts := n.CreationRate > 0 && p.Endpoint.Name != n.Exempt
	if counts {
		if wait := l.rate.wait(now, n.CreationRate); wait > 0 {
			p.rate.left++ // the connection is not admitted yet, so it does not count
			return byRate, fmt.Sprintf("more than %d connections per second (%s)", n.CreationRate, byRate), wait
		}
	}
	if quota := l.quotaOf(host); quota > 0 {
		r := l.ratePerIP[host]
		if r == nil {
			r = &rate{}
			l.ratePerIP[host] = r
		}
		if r.wait(now, quota) > 0 {
			p.rate.left++ // the connection is rejected, so it does not count
			if counts {
				l.rate.left++
			}
			return byQuota, fmt.Sprintf("more than %d connections per second from %s (%s)", quota, host, byQuota), 0
		}
	}
	return "", "", 0
}

// quotaOf returns how many connections per second an address may open, or 0 if there is no quota.
func (l *Listener) quotaOf(host string) int {
	if quota, own := l.limits.CreationRatePerIPOf[host]; own {
		return quota
	}
	return l.limits.CreationRatePerIP
}

// closeRejected closes the connections that were rejected since the last tick. It also forgets the rates of the
// addresses that have opened none for a second, and so have their full quota again.
func (l *Listener) closeRejected() {
	now := time.Now()
	l.mu.Lock()
	away := l.rejected
	l.rejected = nil
	for host, r := range l.ratePerIP {
		if now.Sub(r.last) >= time.Second {
			delete(l.ratePerIP, host)
		}
	}
	l.mu.Unlock()
	for _, nc := range away {
		nc.Close()
	}
}

// rate is a token bucket for events per second, with a burst of one second's worth.
type rate struct {
	left float64
	last time.Time
}

// wait counts an event and returns 0, or returns how long to wait before the next call.
func (r *rate) wait(now time.Time, perSecond int) time.Duration {
	most := float64(perSecond)
	if r.last.IsZero() {
		r.left = most
	}
	r.left = min(most, r.left+now.Sub(r.last).Seconds()*most)
	r.last = now
	if r.left < 1 {
		return time.Duration((1-r.left)/most*float64(time.Second)) + time.Millisecond
	}
	r.left--
	return 0
}
