package rpc

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

// The system closes the connections of a process that has ended, and refuses new ones. So the end of another node's process is known within
// milliseconds, and nobody has to wait for a timeout.
//
// A port can also refuse while its process lives: a proxy restarts, or a firewall rejects. The process then calls again. Evidence about its node
// does not count for a while after that.

const (
	// refusalsInARow is how many dials in a row a port must refuse.
	refusalsInARow = 2
	// refusalPause is the pause between two of these dials.
	refusalPause = 2 * time.Millisecond
	// acceptedPause bounds the pause after a dial that was not refused, which doubles each time.
	acceptedPause = 250 * time.Millisecond
	// endingTime is how long a process may take to close its port after the first of its connections.
	endingTime = time.Second
	// lateCalls is how long after the end of a process its last calls may still be read here.
	lateCalls = 500 * time.Millisecond
	// distrustTime is how long evidence about a node does not count after it was wrong.
	distrustTime = 10 * time.Minute
)

// processes is what this node knows of the processes of other nodes.
type processes struct {
	mu     sync.Mutex
	byNode map[int32]*process
	closed bool

	ctx      context.Context // ends with Close
	end      context.CancelFunc
	examines sync.WaitGroup // and searches
}

// process is what is known of a node's process.
type process struct {
	incarnation [16]byte // of the one that was heard last
	heard       time.Time

	examined   bool     // its port is being dialled
	gone       [16]byte // incarnation of the last one that has ended; zero if none is known
	goneAt     time.Time
	distrusted time.Time // until when a port that refuses proves nothing

	admitted  sighting      // the process that may act as the node; see duplicates.go
	searching chan struct{} // not nil while the node is searched for; closed afterwards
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

// note notes that a process of a node has called this one, or has answered it. It returns true if that process was taken for gone.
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

// examine begins to look whether the process that was heard last is gone. It returns false if there is no reason to.
func (p *processes) examine(id int32, now time.Time) (incarnation [16]byte, ok bool) {
	x := p.of(id)
	if p.closed || x.examined || x.incarnation == x.gone || now.Before(x.distrusted) {
		return incarnation, false // a process that was never heard has no incarnation, like one that is not gone
	}
	x.examined = true
	return x.incarnation, true
}

// examinedAs ends an examination. It returns whether the process counts as gone.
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

// noteProcess notes that a process of another node was heard.
func (p *Peers) noteProcess(id int32, incarnation [16]byte) {
	if p.processes.note(id, incarnation, time.Now()) {
		p.o.Logger.Warn("peer port refused connections while its process was running; temporarily not treating that as an exit",
			"peer", id, "duration", distrustTime)
	}
}

// Heard returns when a node last called this one or answered it; zero if it never has.
func (p *Peers) Heard(id int32) time.Time {
	p.processes.mu.Lock()
	defer p.processes.mu.Unlock()
	return p.processes.of(id).heard
}

// Met reports whether a process of a node was heard here, and no later one.
func (p *Peers) Met(id int32, incarnation [16]byte) bool {
	p.processes.mu.Lock()
	defer p.processes.mu.Unlock()
	x := p.processes.of(id)
	return !x.heard.IsZero() && x.incarnation == incarnation
}

// Gone reports whether a process of a node is known to have ended.
func (p *Peers) Gone(id int32, incarnation [16]byte) bool {
	p.processes.mu.Lock()
	defer p.processes.mu.Unlock()
	return incarnation != [16]byte{} && p.processes.of(id).gone == incarnation
}

// connectionEnded is called when the other end has closed or reset a connection to a node. If the node's process has ended too, it calls OnGone, on a
// goroutine that ends with Close.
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
		p.o.Logger.Info("peer process exited", "peer", id, "address", address.String())
		if p.o.OnGone != nil {
			p.o.OnGone(id, incarnation)
		}
	})
}

// refuses reports whether a port refuses connections, or begins to within endingTime.
func (p *Peers) refuses(address net.Addr) bool {
	ctx, cancel := context.WithTimeout(p.processes.ctx, endingTime)
	defer cancel()
	for refused, backoff := 0, refusalPause; ctx.Err() == nil; {
		c, err := p.o.Network.DialContext(ctx, address.Network(), address.String())
		// The system still accepts connections while it ends the process, and resets them when the port is closed.
		if err == nil && answers(ctx, c) {
			return false
		}
		pause := refusalPause
		if !errors.Is(err, errRefused) {
			refused, pause, backoff = 0, backoff, min(2*backoff, acceptedPause)
		} else if refused++; refused == refusalsInARow {
			return true
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
	return false
}

// answers waits until the other end closes a connection or sends something, or ctx ends. It returns false if it was closed.
func answers(ctx context.Context, c net.Conn) bool {
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	n, _ := c.Read(make([]byte, 1))
	return n > 0 || ctx.Err() != nil
}
