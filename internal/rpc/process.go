package rpc

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

// When a process exits, the kernel closes its connections and refuses new ones. The exit of another node's
// process is therefore detected within milliseconds, without waiting for a timeout.
//
// A port can also refuse connections while its process is alive, because a proxy is restarting or a firewall
// rejects them. If a process that was considered exited calls this node again, refused connections to that node are
// ignored for distrustTime.

const (
	// refusalsInARow is the number of consecutive refused dials that prove an exit.
	refusalsInARow = 2
	// refusalPause is the pause between refused dials.
	refusalPause = 2 * time.Millisecond
	// acceptedPause caps the pause after a dial that was not refused. That pause doubles each time.
	acceptedPause = 250 * time.Millisecond
	// endingTime is how long an exiting process may take to close its port after it has closed its first
	// connection.
	endingTime = time.Second
	// lateCalls is how long after a process has exited its last calls may still be read here.
	lateCalls = 500 * time.Millisecond
	// distrustTime is how long exit detection is disabled for a node after a false positive.
	distrustTime = 10 * time.Minute
)

// processes is what this node knows about the processes of other nodes.
type processes struct {
	mu     sync.Mutex
	byNode map[int32]*process
	closed bool

	ctx      context.Context // canceled by close
	end      context.CancelFunc
	examines sync.WaitGroup // the running port probes and duplicate searches
}

// process is what is known about one node's process.
type process struct {
	incarnation [16]byte // of the process that was heard from last
	heard       time.Time

	examined   bool     // its port is being probed
	gone       [16]byte // incarnation of the last process that exited; zero if none is known
	goneAt     time.Time
	distrusted time.Time // until then, refused connections do not prove an exit

	admitted  sighting      // the process that may act as the node; see duplicates.go
	searching chan struct{} // non-nil during a duplicate search, and closed when it completes
}

func newProcesses() *processes {
	p := &processes{byNode: map[int32]*process{}}
	p.ctx, p.end = context.WithCancel(context.Background())
	return p
}

func (p *processes) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.end()
	p.examines.Wait()
}

// of returns the entry of a node. The caller holds mu.
func (p *processes) of(id int32) *process {
	x := p.byNode[id]
	if x == nil {
		x = &process{}
		p.byNode[id] = x
	}
	return x
}

// note records a call or a response from a node's process. It returns true if that process was wrongly
// considered to have exited.
func (p *processes) note(id int32, incarnation [16]byte, now time.Time) (wasGone bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	x := p.of(id)
	x.incarnation, x.heard = incarnation, now
	if x.gone != incarnation || incarnation == ([16]byte{}) || now.Sub(x.goneAt) < lateCalls {
		return false
	}
	x.gone, x.distrusted = [16]byte{}, now.Add(distrustTime)
	return true
}

// examine starts a check of whether the most recently heard process has exited. It returns false if no check is
// needed. The caller holds mu.
func (p *processes) examine(id int32, now time.Time) (incarnation [16]byte, ok bool) {
	x := p.of(id)
	if p.closed || x.examined || x.incarnation == x.gone || now.Before(x.distrusted) {
		return incarnation, false // incarnation also equals gone, both zero, if the node was never heard from
	}
	x.examined = true
	return x.incarnation, true
}

// examinedAs completes the check that examine started, and reports whether the process has exited.
func (p *processes) examinedAs(id int32, incarnation [16]byte, refused bool, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	x := p.of(id)
	x.examined = false
	if !refused || x.incarnation != incarnation {
		return false
	}
	x.gone, x.goneAt = incarnation, now
	return true
}

// noteProcess records a message from a process of another node.
func (p *Peers) noteProcess(id int32, incarnation [16]byte) {
	if p.processes.note(id, incarnation, time.Now()) {
		p.opts.Logger.Warn("peer port refused connections while its process was running; temporarily not treating that as an exit",
			"peer", id, "duration", distrustTime)
	}
}

// Heard returns the time of the last call or response from a node, or zero if there was none.
func (p *Peers) Heard(id int32) time.Time {
	p.processes.mu.Lock()
	defer p.processes.mu.Unlock()
	return p.processes.of(id).heard
}

// Met reports whether an incarnation is the process of a node that this node heard from last.
func (p *Peers) Met(id int32, incarnation [16]byte) bool {
	p.processes.mu.Lock()
	defer p.processes.mu.Unlock()
	x := p.processes.of(id)
	return !x.heard.IsZero() && x.incarnation == incarnation
}

// Gone reports whether a process of a node is known to have exited.
func (p *Peers) Gone(id int32, incarnation [16]byte) bool {
	p.processes.mu.Lock()
	defer p.processes.mu.Unlock()
	return incarnation != [16]byte{} && p.processes.of(id).gone == incarnation
}

// connectionEnded is called when a node has closed or reset a connection. It probes the node's port in the
// background, and calls OnGone if the process has exited. Close waits for that goroutine.
func (p *Peers) connectionEnded(id int32, address net.Addr) {
	s := p.processes
	s.mu.Lock()
	defer s.mu.Unlock()
	incarnation, ok := s.examine(id, time.Now())
	if !ok {
		return
	}
	s.examines.Go(func() {
		refused := p.refuses(address)
		if !s.examinedAs(id, incarnation, refused, time.Now()) {
			return
		}
		p.opts.Logger.Info("peer process exited", "peer", id, "address", address.String())
		if p.opts.OnGone != nil {
			p.opts.OnGone(id, incarnation)
		}
	})
}

// refuses reports whether a port refuses connections, or starts to within endingTime.
func (p *Peers) refuses(address net.Addr) bool {
	ctx, cancel := context.WithTimeout(p.processes.ctx, endingTime)
	defer cancel()
	for refused, backoff := 0, refusalPause; ctx.Err() == nil; {
		c, err := p.opts.Network.DialContext(ctx, address.Network(), address.String())
		// The kernel still accepts connections while it tears down the process, and resets them when the port
		// is closed.
		if err == nil && responses(ctx, c) {
			return false
		}
		pause := refusalPause
		if errors.Is(err, errRefused) {
			refused++
		} else {
			refused, pause, backoff = 0, backoff, min(2*backoff, acceptedPause)
		}
		if refused == refusalsInARow {
			return true
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
	return false
}

// responses waits for the first byte on a connection. It returns false if the peer closes the connection first,
// and true if a byte arrives or ctx is done.
func responses(ctx context.Context, c net.Conn) bool {
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	n, _ := c.Read(make([]byte, 1))
	return n > 0 || ctx.Err() != nil
}
