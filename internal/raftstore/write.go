package raftstore

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// slowWrite is the duration from which on a write is logged.
const slowWrite = 100 * time.Millisecond

// state is the state of a store. Only reset leads back, from poisoned to healthy.
type state int

const (
	healthy  state = iota
	poisoned       // a late StoreLogs was given up
	failed         // a write has failed or hangs, or a read has found damage
	closed
)

// store is the wrapper over a backend. It adds deadlines, checksums and the record of the vote.
//
// A write runs in a goroutine of its own, because a write to a disk that hangs cannot be
// interrupted. At the deadline its caller may go on, and the write may still reach the disk later.
// Raft does not expect that: it relies on the last index that it knows. So after a write was given
// up, the store refuses all writes until raft was restarted on the state of the disk.
type store struct {
	o Options
	b backend

	mu            sync.Mutex
	state         state
	err           error         // why, if failed
	running       int           // writes that have not returned
	idle          chan struct{} // closed when running is 0
	stallReported bool          // OnStall has returned
	reading       sync.WaitGroup
	latencies     [5]time.Duration // of the last writes
	writes        int              // number of writes that have returned
	vote          vote
	term          uint64        // CurrentTerm as raft knows it
	hasTerm       bool          // a term was stored or set before
	durable       uint64        // CurrentTerm on disk
	syncingTerm   chan struct{} // closed when the write of a term has ended; nil while there is none

	commitLock chan struct{} // holds a token while a batch is written
}

func newStore(o Options, b backend) (*store, error) {
	s := &store{o: o, b: b, idle: make(chan struct{}), commitLock: make(chan struct{}, 1)}
	close(s.idle)
	if err := s.load(); err != nil {
		return nil, err
	}
	return s, nil
}

// usable returns the error that every write gets in the present state. The caller holds mu.
func (s *store) usable() error {
	switch s.state {
	case healthy:
		return nil
	case poisoned:
		return ErrStalled
	case failed:
		return s.err
	default:
		return ErrClosed
	}
}

// LateWrite is a StoreLogs that has missed its deadline and has not returned.
type LateWrite struct {
	Since time.Time       // when it began
	Done  <-chan struct{} // closed when the write has returned or was given up

	once sync.Once
	over chan struct{}
}

// GiveUp lets raft go on without the write. The store is then poisoned, and a leader steps down.
// GiveUp does nothing if the write has returned.
func (l *LateWrite) GiveUp() { l.once.Do(func() { close(l.over) }) }

// Probe makes a small write beside the log, to find out whether the disk responds. It returns when
// the write is complete, or when ctx ends.
func (s *Stores) Probe(ctx context.Context) error {
	done := make(chan error, 1)
	go func() { done <- s.store.probe() }() // may outlive this call if the disk hangs
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *store) probe() error {
	if err := s.beginRead(); err != nil { // so that Close waits for the probe
		return err
	}
	defer s.reading.Done()
	return s.b.probe()
}

// WriteLatency is the median duration of the last five writes; 0 before the first write.
func (s *Stores) WriteLatency() time.Duration {
	s.store.mu.Lock()
	last, n := s.store.latencies, min(s.store.writes, len(s.store.latencies))
	s.store.mu.Unlock()
	if n == 0 {
		return 0
	}
	slices.Sort(last[:n])
	return last[n/2]
}

// write writes b, and returns when it is durable. If lateAfter is not 0, OnLate is called when the
// write has taken that long. If the owner then gives the write up, write returns ErrStalled while
// the goroutine of the write goes on.
func (s *store) write(b batch, lateAfter time.Duration) error {
	s.mu.Lock()
	if err := s.usable(); err != nil {
		s.mu.Unlock()
		return err
	}
	if s.running == 0 {
		s.idle = make(chan struct{})
	}
	s.running++
	s.mu.Unlock()

	start := time.Now()
	done := make(chan error, 1)
	hung := make(chan struct{})
	returned := make(chan struct{})
	// A process that was stopped, perhaps with its whole machine, finds the time over when it goes on, and that is not the disk's fault. So the second
	// half of the deadline begins when the process has seen the first one end.
	hangTimer := time.AfterFunc(s.o.HardDeadline/2, func() {
		select {
		case <-returned:
			return
		case <-time.After(s.o.HardDeadline - s.o.HardDeadline/2):
		}
		first := s.fence(fmt.Errorf("a write (%s) has not returned for %v: the disk is hanging", b.operation, s.o.HardDeadline))
		close(hung)
		if first {
			s.reportFailure()
		}
	})
	go func() { // ends when the write has returned, which may be after this call
		err := s.commit(b)
		hangTimer.Stop()
		close(returned)
		done <- err
		s.writeEnded()
	}()

	var deadline <-chan time.Time
	if lateAfter > 0 {
		t := time.NewTimer(lateAfter)
		defer t.Stop()
		deadline = t.C
	}
	givenUp := make(chan struct{}) // closed by LateWrite.GiveUp
	for waiting := true; waiting; {
		select {
		case err := <-done:
			if err != nil {
				return s.failure(err)
			}
			return nil
		case <-deadline:
			over := make(chan struct{})
			defer close(over)
			s.o.OnLate(&LateWrite{Since: start, Done: over, over: givenUp})
		case <-givenUp:
			waiting = false
		case <-hung:
			return s.failure(ErrFailed)
		}
	}
	select {
	case err := <-done: // it has returned just as it was given up
		if err != nil {
			return s.failure(err)
		}
		return nil
	default:
		return s.poison(b.operation, time.Since(start))
	}
}

// writeDone measures a write that has returned, and fences the store if the write has failed:
// after a failed flush, the system may report success for the next one although the data are lost.
func (s *store) writeDone(b batch, took time.Duration, err error) {
	s.o.Metrics.writes.WithLabelValues(b.operation).Observe(took.Seconds())
	s.mu.Lock()
	s.latencies[s.writes%len(s.latencies)] = took
	s.writes++
	s.mu.Unlock()
	s.o.OnWrite()
	if err != nil {
		s.fail(fmt.Errorf("a write (%s) failed: %w", b.operation, err))
		return
	}
	if took > slowWrite {
		s.o.Logger.Warn("slow write to the metadata log", "operation", b.operation, "entries", len(b.entries), "took", took)
	}
}

// writeEnded notes that a write has returned. After the last one of a poisoned store, it calls OnDrained.
func (s *store) writeEnded() {
	s.mu.Lock()
	s.running--
	drained := s.running == 0 && s.state == poisoned && s.stallReported
	if s.running == 0 {
		close(s.idle)
	}
	s.mu.Unlock()
	if drained {
		s.reportDrained()
	}
}

func (s *store) reportDrained() {
	s.o.Logger.Warn("stalled write to the metadata log returned; Raft will restart in place")
	s.o.OnDrained()
}

// poison poisons the store after a write was given up, and returns ErrStalled. OnDrained is called
// only after OnStall has returned, so that the owner sees them in this order.
func (s *store) poison(operation string, took time.Duration) error {
	s.mu.Lock()
	first := s.state == healthy
	if first {
		s.state, s.stallReported = poisoned, false
	}
	err := s.usable()
	s.mu.Unlock()
	if !first {
		return err
	}
	s.o.Metrics.stalls.Inc()
	s.o.Logger.Error("metadata log disk is stalled; leaving Raft role until the write returns",
		"operation", operation, "waited", took.Round(time.Millisecond), "stall_timeout_ms", s.o.WriteDeadline.Milliseconds())
	s.o.OnStall()
	s.mu.Lock()
	s.stallReported = true
	drained := s.running == 0 && s.state == poisoned
	s.mu.Unlock()
	if drained {
		s.reportDrained()
	}
	return err
}

// fail fences the store for good.
func (s *store) fail(cause error) {
	if s.fence(cause) {
		s.reportFailure()
	}
}

// fence makes the store refuse all writes. It reports whether the store was usable before.
func (s *store) fence(cause error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state != healthy && s.state != poisoned {
		return false
	}
	s.state = failed
	remedy := "check the system log for disk errors, and restart this node when the disk is repaired"
	if vfs.OutOfSpace(cause) {
		remedy = "free disk space and restart this node"
	}
	s.err = fmt.Errorf("%w: %s: %w; %s", ErrFailed, s.o.Dir, cause, remedy)
	return true
}

// reportFailure logs the failure and calls OnFail.
func (s *store) reportFailure() {
	err := s.failure(ErrFailed)
	s.o.Logger.Error("metadata log store failed", "error", err)
	s.o.OnFail(err)
}

// beginRead begins a read, which ends with reading.Done. It fails if the store is closed; Close
// waits for running reads, because a bolt file must not be unmapped under them. A poisoned or
// failed store can still be read: raft panics when it cannot read an entry that it is about to apply.
func (s *store) beginRead() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state == closed {
		return ErrClosed
	}
	s.reading.Add(1)
	return nil
}

// failure returns the error of the failed state, or err if the store was closed meanwhile.
func (s *store) failure(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state == failed {
		return s.err
	}
	return err
}

func (s *store) reset() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.state == poisoned && s.running > 0:
		return fmt.Errorf("%w: a write has not returned yet", ErrStalled)
	case s.state == poisoned:
		s.state = healthy
	}
	return s.usable()
}

func (s *store) close() error {
	s.mu.Lock()
	if s.state == closed {
		s.mu.Unlock()
		return nil
	}
	was := s.state
	s.state = closed
	idle := s.idle
	s.mu.Unlock()
	if was == failed {
		select {
		case <-idle:
		default:
			return ErrFailed // a write hangs in the backend, which must not be closed under it
		}
	}
	done := make(chan error, 1)
	go func() { // a call that hangs on the disk cannot be interrupted, so this may outlive close
		<-idle
		s.reading.Wait()
		done <- s.b.Close()
	}()
	hang := time.NewTimer(s.o.HardDeadline)
	defer hang.Stop()
	select {
	case err := <-done:
		return err
	case <-hang.C:
		return fmt.Errorf("%w: cannot close %s because an operation has not returned for %v: the disk is hanging", ErrFailed, s.o.Dir, s.o.HardDeadline)
	}
}
