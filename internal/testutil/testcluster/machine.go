package testcluster

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// trips is how long packets take.
type trips struct {
	usual time.Duration

	mu   sync.Mutex
	slow map[[2]string]time.Duration
}

func (t *trips) latency(from, to string) time.Duration {
	if from == to {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if d, ok := t.slow[[2]string{from, to}]; ok {
		return d
	}
	return t.usual
}

func (t *trips) set(from, to string, d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.slow[[2]string{from, to}] = d
}

func (t *trips) heal() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.slow)
}

// Move gives a node that does not run another host, with its disk. The peers that nodes are started with go on naming the first one.
func (n *Node) Move(host string) { n.Name = host }

// lifeline is a host's network as one life of a node sees it: once cut, it is gone for good, even when the host is up again.
type lifeline struct {
	host *vnet.Host
	cut  atomic.Bool
}

var errDead = errors.New("testcluster: this node was killed")

func (l *lifeline) Listen(ctx context.Context, network, address string) (net.Listener, error) {
	if l.cut.Load() {
		return nil, errDead
	}
	return l.host.Listen(ctx, network, address)
}

func (l *lifeline) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if l.cut.Load() {
		return nil, errDead
	}
	return l.host.DialContext(ctx, network, address)
}

// ring keeps the last lines of all nodes.
type ring struct {
	mu    sync.Mutex
	lines []string
}

const ringSize = 400

func (r *ring) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = append(r.lines, string(p))
	if len(r.lines) > 2*ringSize {
		r.lines = append(r.lines[:0], r.lines[len(r.lines)-ringSize:]...)
	}
	return len(p), nil
}

// RecentLogs returns the last lines that the nodes have logged, unless Options.Logger is set.
func (c *Cluster) RecentLogs() string { return c.logs.String() }

// String returns the lines.
func (r *ring) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.lines[max(0, len(r.lines)-ringSize):], "")
}
