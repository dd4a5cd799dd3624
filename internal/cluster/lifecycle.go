package cluster

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// registerRetry is the shortest pause after a registration was rejected with a temporary error.
	registerRetry = 50 * time.Millisecond
	// registerTimeout bounds one attempt to register, to join, or to contact a node by its address. It is long
	// because a registration is an entry in the metadata log, and may have to wait for another entry.
	registerTimeout = 30 * time.Second
	// logEvery is how often a long wait is logged.
	logEvery = 5 * time.Second
	// drainTimeout bounds how long a controlled shutdown waits until the other brokers know of it.
	drainTimeout = 5 * time.Second
	// goodbyeTimeout bounds the last heartbeat.
	goodbyeTimeout = 200 * time.Millisecond
	// drainLeaderWait is how long a controlled shutdown waits for a Raft leader if none is known.
	drainLeaderWait = time.Second
)

// lifecycle registers this node as a broker and sends its heartbeats to the controller. After the registration,
// the goroutine of run sends all heartbeats. Register, Serve and Drain only set the state that the heartbeats
// request.
type lifecycle struct {
	cluster *Cluster
	log     *slog.Logger

	registered  chan struct{} // closed when this node is registered
	epoch       atomic.Int64
	want        atomic.Int32  // clusterv1.Want
	wake        chan struct{} // signals that a heartbeat is due now
	mayShutdown chan struct{} // closed when the controller allows a draining broker to stop
	responded   atomic.Pointer[respondedBeat]
	olderCopy   atomic.Pointer[metadata.Image] // see noteOlderCopy

	shutdownOnce sync.Once
}

// respondedBeat is the last heartbeat that the controller accepted.
type respondedBeat struct {
	sent  time.Time
	index uint64 // index of the controller's image; 0 if the controller's release does not report it
	// silence is how long the controller had been out of contact with a majority when it responded.
	silence time.Duration
}

func newLifecycle(c *Cluster) *lifecycle {
	return &lifecycle{
		cluster: c, log: c.log, registered: make(chan struct{}), wake: make(chan struct{}, 1), mayShutdown: make(chan struct{}),
	}
}

// register sends req to the controller until the controller accepts it, the failure is permanent, or ctx is
// done.
func (l *lifecycle) register(ctx context.Context, req *clusterv1.RegisterRequest) (*clusterv1.RegisterResponse, error) {
	start := time.Now()
	logged := start
	var takenSince time.Time // when the node id was first reported to be in use
	for retries := l.cluster.leaderRetries(); ; {
		r, err := l.registerOnce(ctx, req)
		retryAfter := registerRetry
		if err != nil {
			if err := l.cluster.foreign.checkMajority(l.cluster.networkID(), l.cluster.opts.Peers); err != nil {
				return nil, err
			}
			retryAfter = leaderRetry // no controller has responded
		}
		switch code := int16(r.GetCode()); {
		case err == nil && code == metadata.CodeNone:
			l.log.Debug("registered as broker", "node", l.cluster.opts.NodeID, "broker_epoch", r.GetBrokerEpoch(), "took", time.Since(start).Round(time.Millisecond))
			return r, nil
		case err == nil && code == metadata.CodeDuplicateBrokerRegistration:
			if takenSince.IsZero() {
				takenSince = time.Now()
			}
			if time.Since(takenSince) > l.cluster.opts.Timing.Registration {
				return nil, fatalf(ReasonDuplicate, "after %s: %s", l.cluster.opts.Timing.Registration, r.GetMessage())
			}
			err = errors.New(r.GetMessage())
		case err == nil && code == metadata.CodeBrokerIDNotRegistered:
			return nil, l.errRemoved()
		case err == nil && code != metadata.CodeNotController && code != metadata.CodeRequestTimedOut:
			return nil, fatalf(ReasonNotMember, "the controller rejected this broker's registration: %s", r.GetMessage())
		case err == nil:
			err = errors.New(r.GetMessage())
		}
		if time.Since(logged) >= logEvery {
			logged = time.Now()
			leader, term, _ := l.cluster.leader.get()
			l.log.Warn("waiting to register as broker", "node", l.cluster.opts.NodeID, "waited", time.Since(start).Round(time.Second),
				"leader", leader, "term", term, "error", errorText(err))
		}
		if err := retries.pause(ctx, retryAfter); err != nil {
			return nil, err
		}
	}
}

// registerOnce sends req to the current leader once.
func (l *lifecycle) registerOnce(ctx context.Context, req *clusterv1.RegisterRequest) (*clusterv1.RegisterResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	leader, _, leaderCtx := l.cluster.leader.get()
	if leader == NoNode {
		return nil, errors.New("the metadata log has no known leader; a majority of the voters must be running")
	}
	if err := l.cluster.checkForeignPeers(ctx); err != nil {
		return nil, err
	}
	if leader == l.cluster.opts.NodeID {
		return l.cluster.registerLocally(ctx, req)
	}
	ctx, cancel = untilEither(ctx, leaderCtx)
	defer cancel()
	return clusterv1.NewClusterClient(l.cluster.conn(leader)).Register(ctx, req)
}

// setRegistration records the broker epoch and lets the heartbeats start.
func (l *lifecycle) setRegistration(epoch int64) {
	l.epoch.Store(epoch)
	close(l.registered)
}

// setWant sets the state that heartbeats request, and triggers a heartbeat immediately.
func (l *lifecycle) setWant(w clusterv1.Want) {
	if clusterv1.Want(l.want.Load()) == clusterv1.Want_WANT_SHUTDOWN {
		return // a controlled shutdown cannot be canceled
	}
	l.want.Store(int32(w))
	chans.Signal(l.wake)
}

// run maintains a session with the current leader, from the registration until ctx is done. It then sends a
// final heartbeat.
func (l *lifecycle) run(ctx context.Context) error {
	select {
	case <-l.registered:
	case <-ctx.Done():
		return nil
	}
	for retries := l.cluster.leaderRetries(); ctx.Err() == nil; {
		leader, _, leaderCtx := l.cluster.leader.get()
		if leader == NoNode {
			select {
			case <-leaderCtx.Done():
			case <-ctx.Done():
			}
			continue
		}
		responded := l.responded.Load()
		err := l.session(ctx, leader, leaderCtx)
		if l.responded.Load() != responded {
			retries.reset()
		}
		if index, ok := asDiverged(err); ok {
			return l.cluster.divergenceError(ctx, index, leader)
		}
		var fatal *FatalError
		if errors.As(err, &fatal) {
			return err
		}
		if err != nil {
			l.log.Debug("controller session closed", "leader", leader, "error", err)
		}
		_ = retries.pause(ctx, leaderRetry)
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), goodbyeTimeout)
	defer cancel()
	l.goodbye(last)
	return nil
}

// session sends heartbeats to one leader until the leader changes or a heartbeat fails.
func (l *lifecycle) session(ctx context.Context, leader int32, leaderCtx context.Context) error {
	ctx, cancel := untilEither(ctx, leaderCtx)
	defer cancel()
	exchange := l.cluster.respondToBeat
	if leader != l.cluster.opts.NodeID {
		stream, err := clusterv1.NewClusterClient(l.cluster.conn(leader)).Session(ctx)
		if err != nil {
			return err
		}
		exchange = func(b *clusterv1.Beat) (*clusterv1.BeatReply, error) {
			if err := stream.Send(b); err != nil {
				_, err = stream.Recv() // Send only returns io.EOF; Recv returns the reason
				return nil, err
			}
			return stream.Recv()
		}
	}
	for {
		next := time.After(clock.UntilTick(l.cluster.beatInterval())) // set first, so that a slow response does not delay the next heartbeat
		if err := l.beat(ctx, exchange); err != nil {
			return err
		}
		var drainStep <-chan time.Time
		if l.draining() {
			drainStep = time.After(l.cluster.beatInterval() / 10) // each step of a controlled shutdown takes a heartbeat
		}
		select {
		case <-next:
		case <-drainStep:
		case <-l.wake:
		case <-ctx.Done():
			return nil
		}
	}
}

// draining reports whether a controlled shutdown is in progress.
func (l *lifecycle) draining() bool {
	select {
	case <-l.mayShutdown:
		return false
	default:
		return clusterv1.Want(l.want.Load()) == clusterv1.Want_WANT_SHUTDOWN
	}
}

// beat sends one heartbeat and handles the response. An unhealthy node sends none unless it is shutting down,
// because a heartbeat asserts that the disk and the listener work, not just that this goroutine runs.
func (l *lifecycle) beat(ctx context.Context, exchange func(*clusterv1.Beat) (*clusterv1.BeatReply, error)) error {
	h := l.cluster.health()
	want := clusterv1.Want(l.want.Load())
	if h.Err != nil && want != clusterv1.Want_WANT_SHUTDOWN {
		l.cluster.warnings.Warn(l.cluster.log, "heartbeat", "suspending heartbeats: this node is unhealthy", "node", l.cluster.opts.NodeID, "error", h.Err)
		return nil
	}
	img := l.cluster.images.current.Load()
	b := &clusterv1.Beat{
		BrokerId: l.cluster.opts.NodeID, BrokerEpoch: l.epoch.Load(), Incarnation: l.cluster.opts.Incarnation[:],
		ImageIndex: img.Index(), Digest: img.Digest(), Want: want, Storage: h.Storage,
	}
	if img.Replicates() {
		b.FlushMs = uint32(min(h.Flush, time.Hour).Milliseconds())
	} else if h.Storage != clusterv1.Storage_STORAGE_FAILED {
		b.Storage = clusterv1.Storage_STORAGE_OK
	}
	for _, d := range h.FailedDirectories {
		b.FailedDirectories = append(b.FailedDirectories, d[:])
	}
	sent := time.Now()
	r, err := exchange(b)
	if err != nil {
		return err
	}
	switch int16(r.GetCode()) {
	case metadata.CodeNone:
		responded := &respondedBeat{sent, r.GetImageIndex(), time.Duration(r.GetSilenceMs()) * time.Millisecond}
		l.responded.Store(responded)
		current := l.cluster.recordBeatContact(responded)
		if l.cluster.followController(r, current) {
			chans.Signal(l.wake) // the next heartbeat was scheduled with the previous interval
		}
	case metadata.CodeStaleBrokerEpoch:
		return fatalf(ReasonDuplicate, "node %d lost its registration (broker epoch %d): %s; two processes use the same --node-id, so stop one of them", l.cluster.opts.NodeID, l.epoch.Load(), r.GetMessage())
	case metadata.CodeBrokerIDNotRegistered:
		return l.errRemoved()
	default:
		return status.Errorf(codes.Internal, "heartbeat rejected with code %d: %s", r.GetCode(), r.GetMessage())
	}
	if r.GetMayShutdown() {
		l.shutdownOnce.Do(func() { close(l.mayShutdown) })
	}
	return nil
}

// errRemoved returns the error with which this node exits when the controller reports that it was removed.
func (l *lifecycle) errRemoved() error {
	leader, _, _ := l.cluster.leader.get()
	addresses, err := l.cluster.book.Addresses(leader)
	if err != nil {
		addresses = []string{"MEMBER-ADDRESS"}
	}
	return l.cluster.errRemoved(addresses[0], nil)
}

// goodbye tells the controller, in a final heartbeat, that no more will follow. It is best effort.
func (l *lifecycle) goodbye(ctx context.Context) {
	leader, _, _ := l.cluster.leader.get()
	if leader == NoNode || l.epoch.Load() == 0 {
		return
	}
	b := &clusterv1.Beat{
		BrokerId: l.cluster.opts.NodeID, BrokerEpoch: l.epoch.Load(), Incarnation: l.cluster.opts.Incarnation[:],
		Want: clusterv1.Want_WANT_SHUTDOWN, Goodbye: true, ImageIndex: l.cluster.images.current.Load().Index(),
		Digest: l.cluster.images.current.Load().Digest(),
	}
	if leader == l.cluster.opts.NodeID {
		_, _ = l.cluster.ctl.Beat(b)
		return
	}
	stream, err := clusterv1.NewClusterClient(l.cluster.conn(leader)).Session(ctx)
	if err == nil {
		if err = stream.Send(b); err == nil {
			_, _ = stream.Recv()
		}
	}
}
