package loop

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// logEndsTimeout bounds one request to a broker.
	logEndsTimeout = time.Second
	// logEndsRetry is the interval between requests to replicas that have not reported.
	logEndsRetry = 250 * time.Millisecond
	// lateResponseWait is the time that a replica gets to respond if it returns near or after the end of an
	// inquiry.
	lateResponseWait = 2 * logEndsTimeout
	// logEndsApply is the polling interval while an entry that an inquiry depends on is not applied yet.
	logEndsApply = 5 * time.Millisecond
)

// logEnds collects the log ends of replicas, for elections in which no replica is known to have all records. A
// decision does not block on that: run queries the replicas, and then has the controller decide again.
type logEnds struct {
	queue   *queue
	timeout time.Duration
	// image returns the newest image of the controller; nil while this node is not the controller.
	image func() *metadata.Image
	ask   askFunc
	wake  chan struct{} // capacity 1; signals that run has work

	mu   sync.Mutex
	open map[partitionKey]*inquiry
	// missed means that the current decision needed log ends that are not known yet. held has the unclean
	// elections that users have requested, and that wait for log ends.
	missed bool
	held   []*job
	ended  bool // run has returned
}

// askFunc requests from a broker the log ends of partitions that are leaderless as of the entry at index.
type askFunc func(ctx context.Context, broker int32, index uint64, of []partitionKey) ([]*clusterv1.LogEndsResponse_LogEnd, error)

type partitionKey struct {
	topic metadata.ID
	index int32
}

// inquiry collects the log ends of one leaderless partition.
type inquiry struct {
	controller.Inquiry
	began time.Time
	grown time.Time // when a replica was last added
	ends  map[int32]controller.LogEnd
	// epochs has the broker epoch of each process that has responded. silent has the time at which each replica
	// last failed to respond.
	epochs   map[int32]int64
	silent   map[int32]time.Time
	notified bool // a new decision was already requested for this result
}

func newLogEnds(q *queue, timeout time.Duration, image func() *metadata.Image, ask askFunc) *logEnds {
	return &logEnds{queue: q, timeout: timeout, image: image, ask: ask, wake: make(chan struct{}, 1), open: map[partitionKey]*inquiry{}}
}

// complete reports whether the inquiry has stopped waiting. Only a patient inquiry waits for a replica that has
// recently failed to respond.
func (q *inquiry) complete(now time.Time, timeout time.Duration) bool {
	if now.Sub(q.began) >= timeout || q.Enough(q.ends) {
		return true
	}
	for _, b := range q.Replicas {
		if _, responded := q.ends[b]; !responded && (q.Patient || now.Sub(q.silent[b]) >= logEndsTimeout) {
			return false
		}
	}
	return q.Down == 0
}

// find implements controller.Env.LogEnds.
func (l *logEnds) find(of controller.Inquiry) (map[int32]controller.LogEnd, bool) {
	if len(of.Replicas) == 0 {
		return nil, true
	}
	img := l.image()
	l.mu.Lock()
	defer l.mu.Unlock()
	key, now := partitionKey{of.Topic, of.Partition}, time.Now()
	q := l.open[key]
	if q == nil || q.LeaderEpoch != of.LeaderEpoch || q.notified && now.Sub(q.began) > 2*l.timeout {
		q = &inquiry{began: now, ends: map[int32]controller.LogEnd{}, epochs: map[int32]int64{}, silent: map[int32]time.Time{}}
		l.open[key] = q
	}
	asked, responded := q.Replicas, len(q.ends)
	q.Inquiry = of
	maps.DeleteFunc(q.ends, func(b int32, _ controller.LogEnd) bool { // a restarted broker may have another log
		return img == nil || img.Broker(b) == nil || img.Broker(b).Epoch != q.epochs[b]
	})
	returned := slices.ContainsFunc(of.Replicas, func(b int32) bool { return !slices.Contains(asked, b) })
	if returned {
		q.grown = now
	}
	// A replica that returns near or after the timeout still gets time to respond.
	if (returned || len(q.ends) < responded) && now.Sub(q.began) > l.timeout-lateResponseWait {
		q.began = now.Add(lateResponseWait - l.timeout)
	}
	if q.complete(now, l.timeout) {
		return maps.Clone(q.ends), true
	}
	q.notified, l.missed = false, true
	chans.Signal(l.wake)
	return nil, false
}

// hold parks j if it is an unclean election that a user has requested, and its decision lacked log ends. The job
// is queued again when they are known. hold must follow every decision, because it resets missed.
func (l *logEnds) hold(j *job) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	missed := l.missed
	l.missed = false
	if !missed || l.ended || !j.cmd.GetElectLeaders().GetUnclean() {
		return false
	}
	l.held = append(l.held, j)
	chans.Signal(l.wake) // the replicas may have reported meanwhile
	return true
}

// settle closes the inquiry of a partition that has elected a leader, and returns it, or nil if there was none.
func (l *logEnds) settle(key partitionKey) *inquiry {
	l.mu.Lock()
	defer l.mu.Unlock()
	q := l.open[key]
	delete(l.open, key)
	return q
}

// run queries replicas until ctx ends.
func (l *logEnds) run(ctx context.Context) {
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			l.mu.Lock()
			l.ended = true
			l.mu.Unlock()
			l.decideAgain(true)
			return
		case <-l.wake:
		case <-again:
		}
		img := l.image()
		if img == nil {
			l.mu.Lock()
			clear(l.open)
			l.mu.Unlock()
			l.decideAgain(true) // the closed queue rejects the held jobs
			again = nil
			continue
		}
		ask, pause, left := l.due(img)
		if left {
			l.queue.repair()
		}
		var asked sync.WaitGroup
		for broker, partitions := range ask {
			asked.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, logEndsTimeout)
				defer cancel()
				ends, err := l.ask(ctx, broker, img.Index(), partitions)
				l.recordResponse(img.Broker(broker), partitions, ends, err)
				l.decideAgain(false) // this response may be enough
			})
		}
		asked.Wait()
		l.decideAgain(false)
		again = nil
		if pause > 0 {
			again = time.After(pause)
		}
	}
}

// due returns the partitions to request from each broker, and the pause before the next round, or 0 if nothing
// is pending. Only available brokers are queried, because no other can be elected.
//
// left reports that the inquiry of a partition that still has no leader was dropped, usually because its leader
// epoch has changed. The partition needs a new decision to open another.
func (l *logEnds) due(img *metadata.Image) (ask map[int32][]partitionKey, pause time.Duration, left bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	ask = map[int32][]partitionKey{}
	for key, q := range l.open {
		p := img.Partition(key.topic, key.index)
		switch {
		case p == nil, p.LeaderEpoch > q.LeaderEpoch, p.LeaderEpoch == q.LeaderEpoch && p.Leader != metadata.NoLeader,
			p.LeaderEpoch < q.LeaderEpoch && now.Sub(q.began) > l.timeout:
			delete(l.open, key)
			left = left || p != nil && p.Leader == metadata.NoLeader
			continue
		case p.LeaderEpoch < q.LeaderEpoch: // the decision that opened the inquiry is not applied yet
			pause = logEndsApply
			continue
		case q.complete(now, l.timeout):
			for b, end := range q.ends { // a failed log may be repaired without a restart
				if broker := img.Broker(b); end.Failed && broker != nil && broker.Active() {
					ask[b], pause = append(ask[b], key), cmp.Or(pause, logEndsRetry)
				}
			}
			continue
		}
		if pause == 0 {
			pause = logEndsRetry
		}
		for _, b := range q.Replicas {
			if _, responded := q.ends[b]; responded {
				continue
			}
			switch broker := img.Broker(b); {
			case broker != nil && broker.Active():
				ask[b] = append(ask[b], key)
			case q.Patient && !q.Members: // it lists the replicas that are down too
			case now.Sub(q.grown) < logEndsTimeout:
				pause = logEndsApply // the entry that unfences the broker is not applied yet
			case !q.Members:
				q.silent[b] = now
			}
		}
	}
	return ask, pause, left
}

// recordResponse records a broker's response.
func (l *logEnds) recordResponse(b *metadata.Broker, of []partitionKey, ends []*clusterv1.LogEndsResponse_LogEnd, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, key := range of {
		q := l.open[key]
		switch {
		case q == nil:
		case err != nil || i >= len(ends):
			q.silent[b.ID] = time.Now()
		default:
			if q.ends[b.ID].Failed && !ends[i].GetFailed() {
				q.notified = false
			}
			q.epochs[b.ID] = b.Epoch
			q.ends[b.ID] = controller.LogEnd{Epoch: ends[i].GetEpoch(), Offset: ends[i].GetOffset(), Start: ends[i].GetStart(), Kept: ends[i].GetKept(), Failed: ends[i].GetFailed()}
		}
	}
}

// decideAgain requests the elections whose inquiries have completed. It also queues the held jobs again, unless
// an impatient inquiry is still waiting. If all is set, it queues them in any case.
func (l *logEnds) decideAgain(all bool) {
	l.mu.Lock()
	now, decide, waiting := time.Now(), false, false
	for _, q := range l.open {
		complete := q.complete(now, l.timeout)
		decide = decide || complete && !q.notified
		q.notified = q.notified || complete
		waiting = waiting || !complete && !q.Patient
	}
	var held []*job
	if all || !waiting {
		held, l.held = l.held, nil
	}
	l.mu.Unlock()
	for _, j := range held {
		l.queue.pushFront(j)
	}
	if decide || len(held) > 0 {
		l.queue.repair()
	}
}

// askLogEnds is the loop's askFunc. The broker may be this node.
func (l *Loop) askLogEnds(ctx context.Context, broker int32, index uint64, of []partitionKey) ([]*clusterv1.LogEndsResponse_LogEnd, error) {
	req := &clusterv1.LogEndsRequest{Shown: index}
	for _, p := range of {
		req.Partitions = append(req.Partitions, &clusterv1.LogEndsRequest_Partition{TopicId: p.topic[:], Index: p.index})
	}
	resp, err := l.opts.Nodes.LogEnds(ctx, broker, req)
	return resp.GetEnds(), err
}
