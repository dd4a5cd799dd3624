package loop

import (
	"context"
	"errors"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// This file has the calls that other goroutines make to the loop and the sessions.

var (
	// ErrNotController means that this node does not lead. Nothing was written.
	ErrNotController = errors.New("this node is not the controller")
	// ErrStopped means that the node is shutting down.
	ErrStopped = errors.New("the node is shutting down")

	errOverloaded = errors.New("the controller's queue is full")
)

// Decide queues a command, and returns its response once its records are applied. A rejection is a response with
// an error code. After an error, the command can be sent again with the same RequestId.
func (l *Loop) Decide(ctx context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error) {
	j, err := l.queue.put(cmd)
	if errors.Is(err, errOverloaded) {
		return &clusterv1.Answer{Code: int32(metadata.CodeRequestTimedOut), Message: err.Error() + "; retry later"}, nil
	}
	if err != nil {
		return nil, err
	}
	select {
	case <-j.done:
		return j.response, j.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Confirm returns the term when it is certain that this node was still the leader after the call. It writes
// nothing.
func (l *Loop) Confirm(ctx context.Context) (term uint64, err error) {
	return l.request(ctx, func(done chan error) { l.readers = append(l.readers, done) })
}

// change is a call of Exclusive that waits for the loop.
type change struct {
	do   func() error
	done chan error
}

// Exclusive calls the function do on the loop's goroutine, between two entries, and returns its error. It is
// for membership changes, which must not overlap with a decision.
func (l *Loop) Exclusive(ctx context.Context, do func() error) error {
	_, err := l.request(ctx, func(done chan error) { l.changes = append(l.changes, change{do, done}) })
	return err
}

// request calls add under mu to register a request, and waits for the outcome. It returns the term in which the
// request was made.
func (l *Loop) request(ctx context.Context, add func(done chan error)) (term uint64, err error) {
	done := make(chan error, 1)
	l.mu.Lock()
	lead := l.lead
	if lead == nil {
		l.mu.Unlock()
		return 0, ErrNotController
	}
	add(done)
	l.mu.Unlock()
	chans.Signal(l.changed)
	select {
	case err := <-done:
		return lead.term, err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// Beat records a broker's heartbeat, and returns the reply. The error is ErrNotController or a *DivergedError.
func (l *Loop) Beat(b *clusterv1.Beat) (*clusterv1.BeatReply, error) { return l.sessions.beat(b) }

// ProcessEnded fences the broker of a process that has exited, without waiting for its session to expire.
func (l *Loop) ProcessEnded(node int32, incarnation [16]byte) { l.sessions.gone(node, incarnation) }

// Progress describes a broker's copy of the metadata log, according to its heartbeats.
type Progress struct {
	Index          uint64 // index of the broker's image
	HeardMillis    int64  // wall-clock time of the last heartbeat
	CaughtUpMillis int64  // when it last had every entry that this node had
}

// Progress returns false for a broker that has sent no heartbeat in this term.
func (l *Loop) Progress(node int32) (Progress, bool) {
	s := l.sessions
	s.mu.Lock()
	defer s.mu.Unlock()
	sess := s.byBroker[node]
	if sess == nil || sess.heard.IsZero() {
		return Progress{}, false
	}
	return Progress{sess.index, sess.heardMillis, sess.caughtUpMillis}, true
}

// Healthy returns the active brokers that send heartbeats, and had all of the metadata log at most maxLag ago.
// There are none unless this node is the active controller.
func (l *Loop) Healthy(maxLag time.Duration) (nodes []int32) {
	s := l.sessions
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lead == nil {
		return nil
	}
	now := time.Now()
	for _, b := range s.lead.log.Image().Brokers() {
		if sess := s.byBroker[b.ID]; sess != nil && b.Active() && !sess.heard.IsZero() && now.Before(sess.expires) && now.Sub(sess.caughtUp) <= maxLag {
			nodes = append(nodes, b.ID)
		}
	}
	return nodes
}
