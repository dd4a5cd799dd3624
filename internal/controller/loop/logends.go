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
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// logEndsTimeout bounds how long one broker is asked.
	logEndsTimeout = time.Second
	// logEndsRetry is how often replicas are asked that have not reported.
	logEndsRetry = 250 * time.Millisecond
	// lateAnswer is how long a replica that returns when the others were waited for long enough is waited for.
	lateAnswer = 2 * logEndsTimeout
	// logEndsApply is how long an entry under way is waited for.
	logEndsApply = 5 * time.Millisecond
)

// logEnds finds out how far the logs of replicas reach, for elections in which nobody is known to have kept all records. A decision does not wait for that:
// run asks the replicas, and then has the controller decide again.
type logEnds struct {
	queue   *queue
	timeout time.Duration
	// image returns the newest image of the controller; nil while this node is not the controller.
	image func() *metadata.Image
	ask   askFunc
	wake  chan struct{} // one token: there is something to ask

	mu   sync.Mutex
	open map[partitionKey]*inquiry
	// missed: a decision has asked for log ends that are not known. held are the unclean elections of users that wait for some.
	missed bool
	held   []*job
	ended  bool // run has
}

// askFunc asks a broker for the log ends of partitions that nobody leads since the entry at index.
type askFunc func(ctx context.Context, broker int32, index uint64, of []partitionKey) ([]*clusterv1.LogEndsResponse_LogEnd, error)

type partitionKey struct {
	topic metadata.ID
	index int32
}

// inquiry is what is known of the logs of a partition without a leader.
type inquiry struct {
	controller.Inquiry
	began time.Time
	ends  map[int32]controller.LogEnd
	// epochs are the broker epochs of the processes that have answered, silent the replicas that did not answer, and when.
	epochs map[int32]int64
	silent map[int32]time.Time
	told   bool // the controller was asked to decide again
}

func newLogEnds(q *queue, timeout time.Duration, image func() *metadata.Image, ask askFunc) *logEnds {
	return &logEnds{queue: q, timeout: timeout, image: image, ask: ask, wake: make(chan struct{}, 1), open: map[partitionKey]*inquiry{}}
}

// complete reports whether no replica is waited for any more. One that does not answer is waited for only by a patient inquiry.
func (q *inquiry) complete(now time.Time, timeout time.Duration) bool {
	if now.Sub(q.began) >= timeout || q.Enough(q.ends) {
		return true
	}
	for _, b := range q.Replicas {
		if _, answered := q.ends[b]; !answered && (q.Patient || now.Sub(q.silent[b]) >= logEndsTimeout) {
			return false
		}
	}
	return q.Down == 0
}

// find is controller.Env.LogEnds.
func (l *logEnds) find(of controller.Inquiry) (map[int32]controller.LogEnd, bool) {
	if len(of.Replicas) == 0 {
		return nil, true
	}
	img := l.image()
	l.mu.Lock()
	defer l.mu.Unlock()
	key, now := partitionKey{of.Topic, of.Partition}, time.Now()
	q := l.open[key]
	if q == nil || q.LeaderEpoch != of.LeaderEpoch || q.told && now.Sub(q.began) > 2*l.timeout {
		q = &inquiry{began: now, ends: map[int32]controller.LogEnd{}, epochs: map[int32]int64{}, silent: map[int32]time.Time{}}
		l.open[key] = q
	}
	asked, answered := q.Replicas, len(q.ends)
	q.Inquiry = of
	maps.DeleteFunc(q.ends, func(b int32, _ controller.LogEnd) bool { // another process may have another log
		return img == nil || img.Broker(b) == nil || img.Broker(b).Epoch != q.epochs[b]
	})
	returned := slices.ContainsFunc(of.Replicas, func(b int32) bool { return !slices.Contains(asked, b) })
	if (returned || len(q.ends) < answered) && now.Sub(q.began) > l.timeout-lateAnswer { // one that returns after all that time is asked, too
		q.began = now.Add(lateAnswer - l.timeout)
	}
	if q.complete(now, l.timeout) {
		return maps.Clone(q.ends), true
	}
	q.told, l.missed = false, true
	signal(l.wake)
	return nil, false
}

// hold keeps an unclean election that a user has asked for, if it lacks log ends: it is decided again when they are known.
func (l *logEnds) hold(j *job) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	missed := l.missed
	l.missed = false
	if !missed || l.ended || !j.cmd.GetElectLeaders().GetUnclean() {
		return false
	}
	l.held = append(l.held, j)
	signal(l.wake) // the replicas may have reported meanwhile
	return true
}

// settle returns what was known when a partition got its leader, nil if nothing was asked.
func (l *logEnds) settle(key partitionKey) *inquiry {
	l.mu.Lock()
	defer l.mu.Unlock()
	q := l.open[key]
	delete(l.open, key)
	return q
}

// run asks replicas until ctx ends.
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
			l.decideAgain(true) // the queue refuses them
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
				l.take(img.Broker(broker), partitions, ends, err)
				l.decideAgain(false) // this answer may be enough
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

// due returns what to ask each broker, and after which pause to look again; 0 if there is nothing to wait for. Only an available broker is asked: an
// election would not take another. left tells that a partition has gone into another leader epoch without a leader, in which nobody was asked.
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
		case p.LeaderEpoch < q.LeaderEpoch: // the decision that has asked is not applied yet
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
			if _, answered := q.ends[b]; answered {
				continue
			}
			if broker := img.Broker(b); broker != nil && broker.Active() {
				ask[b] = append(ask[b], key)
			} else if q.Members {
				if now.Sub(q.began) < logEndsRetry {
					pause = logEndsApply // the entry that unfences it is not applied yet
				}
			} else {
				q.silent[b] = now
			}
		}
	}
	return ask, pause, left
}

// take notes what a broker has answered.
func (l *logEnds) take(b *metadata.Broker, of []partitionKey, ends []*clusterv1.LogEndsResponse_LogEnd, err error) {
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
				q.told = false
			}
			q.epochs[b.ID] = b.Epoch
			q.ends[b.ID] = controller.LogEnd{Epoch: ends[i].GetEpoch(), Offset: ends[i].GetOffset(), Start: ends[i].GetStart(), Kept: ends[i].GetKept(), Failed: ends[i].GetFailed()}
		}
	}
}

// decideAgain has the controller make the elections whose log ends are known, and with all also gives it back what waits for others.
func (l *logEnds) decideAgain(all bool) {
	l.mu.Lock()
	now, decide, waiting := time.Now(), false, false
	for _, q := range l.open {
		complete := q.complete(now, l.timeout)
		decide = decide || complete && !q.told
		q.told = q.told || complete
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

// askLogEnds asks a broker, which may be this one.
func (l *Loop) askLogEnds(ctx context.Context, broker int32, index uint64, of []partitionKey) ([]*clusterv1.LogEndsResponse_LogEnd, error) {
	req := &clusterv1.LogEndsRequest{Shown: index}
	for _, p := range of {
		req.Partitions = append(req.Partitions, &clusterv1.LogEndsRequest_Partition{TopicId: p.topic[:], Index: p.index})
	}
	resp, err := l.o.Nodes.LogEnds(ctx, broker, req)
	return resp.GetEnds(), err
}
