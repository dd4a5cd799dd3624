package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

// flushWait is how long the next fetch waits for the flush of the last records, so that one message both
// acknowledges them and requests more.
const flushWait = 5 * time.Millisecond

// fallBack is how long a replica that was about to join the ISR may lag before it returns to the catch-up
// stream.
const fallBack = time.Second

// taken collects the parts of a response that are applied together.
type taken struct {
	fetched    []replica.Fetched
	partitions []*followed
	bytes      []int // size of each partition's records
}

func newTaken(partitions int) taken {
	return taken{make([]replica.Fetched, 0, partitions), make([]*followed, 0, partitions), make([]int, 0, partitions)}
}

func (t *taken) add(f replica.Fetched, of *followed, bytes uint32) {
	t.fetched, t.partitions, t.bytes = append(t.fetched, f), append(t.partitions, of), append(t.bytes, int(bytes))
}

// take applies a response to the logs, and waits briefly for their flush. The catch-up stream waits until the
// flush ends, so that the disk never has more than one of its responses queued. Truncations run on a separate
// goroutine: there may be many after a failover, and the other partitions must continue.
func (f *fetcher) take(ctx context.Context, a *response) {
	entries := a.message.GetPartitions()
	if len(entries) == 0 {
		return // a heartbeat
	}
	f.mu.Lock()
	f.applying = true
	f.mu.Unlock()
	records, cuts := newTaken(len(entries)), taken{}
	for i, q := range entries {
		p, current := f.partitionFor(q)
		if p == nil {
			continue
		}
		t := replica.Fetched{Partition: p.Partition, LeaderEpoch: q.GetLeaderEpoch(), FetchOffset: q.GetAsked(), Leader: replica.LeaderLog{
			Start: q.GetStart(), End: q.GetEnd(), Watermark: q.GetWatermark(), OutOfRange: q.GetOutOfRange(),
			Diverges: q.GetDiverges(), Epoch: q.GetEpoch(), EpochEnd: q.GetEpochEnd(), Prefix: prefixOf(q.GetPrefix()),
			PurgeOffset: q.GetPurgeOffset(), Legacy: !a.message.GetChecksPurges(), CompactedTo: q.GetCompactedTo(),
		}}
		err := rejectionError(q.GetRefusal())
		if err == nil {
			t.Batches, err = plausible(a.parts[i].batches, q, p.Sparse(), p.Empty())
			err = cmp.Or(err, a.parts[i].err)
		}
		switch {
		case err != nil && len(t.Batches) == 0: // with some valid batches, apply those; the next fetch starts at the corrupt one
			if current {
				corrupt := !errors.Is(err, errRejected)
				if corrupt {
					p.SetStalled(true)
				}
				f.failed(p, err, corrupt)
				f.bypass(ctx, p, t)
			}
		case t.Leader.Diverges || t.Leader.OutOfRange:
			if _, cut := f.all.cut.LoadOrStore(p.Partition, nil); !cut { // otherwise it is fetched again after the running truncation
				cuts.add(t, p, 0)
			}
		default:
			records.add(t, p, q.GetBytes())
		}
	}
	if len(cuts.partitions) > 0 {
		f.cutting.Go(func() {
			f.apply(&cuts, func() {})
			f.all.endCut(cuts.partitions)
			chans.Signal(f.wake)
		})
	}
	f.all.received.Add(float64(a.bytes))
	if !f.catchUp {
		f.all.followed.Add(uint64(a.bytes))
	}
	flushed := make(chan struct{}, 1)
	waiting := f.apply(&records, func() {
		f.all.acknowledge(records.partitions)
		chans.Signal(flushed)
	})
	dirs := f.opts.Replicas.Directories()
	if waiting && a.bytes < bulkBytes {
		dirs.RunRound()
	} else {
		dirs.StartRound()
	}
	if waiting {
		f.awaitFlush(ctx, flushed)
	}
}

// awaitFlush waits for a token on flushed, or until the next fetch is due without it.
func (f *fetcher) awaitFlush(ctx context.Context, flushed <-chan struct{}) {
	select {
	case <-flushed:
		return // a new timer would wake another thread
	default:
	}
	wait := flushWait
	if f.catchUp {
		wait = silence
	}
	late := time.NewTimer(wait)
	defer late.Stop()
	select {
	case <-flushed:
	case <-late.C:
	case <-ctx.Done():
	}
}

// apply passes the responses to their logs, and schedules the partitions' next fetches. For flushed and
// waiting, see replica.Manager.QueueFetched.
func (f *fetcher) apply(t *taken, flushed func()) (waiting bool) {
	waiting = f.opts.Replicas.QueueFetched(t.fetched, flushed)
	for i := range t.fetched {
		if err := t.fetched[i].Err; err != nil && !errors.Is(err, replica.ErrNotFollower) {
			t.partitions[i].SetStalled(true)
			f.failed(t.partitions[i], err, errors.Is(err, storage.ErrNotContiguous))
			if errors.Is(err, storage.ErrCorrupt) { // the truncation point lies in corrupt data
				t.partitions[i].Recopy(err)
			}
		} else {
			t.partitions[i].SetStalled(false)
			f.succeeded(t.partitions[i], t.bytes[i], err != nil)
			f.place(t.partitions[i], t.fetched[i].FetchOffset, t.fetched[i].Leader.End)
		}
	}
	return waiting
}

// place selects the stream for a replica outside the ISR. Once the replica has everything that the leader had
// at the previous response, the leader's high watermark starts to wait for it, and the leader is about to
// expand the ISR. On the catch-up stream, its new records would queue behind the backlog of other replicas and
// behind pauses. It therefore moves to the in-sync stream, and back if it falls behind there.
func (f *fetcher) place(p *followed, asked, leaderEnd int64) {
	f.mu.Lock()
	epoch, reached, skip := p.epoch, p.leaderEnd, p.dropped || !f.catchUp && !p.early
	p.leaderEnd = leaderEnd
	f.mu.Unlock()
	if skip {
		return
	}
	at, ok := p.Position(epoch)
	if !ok {
		return
	}
	if reached == 0 { // the first response: estimate the leader's earlier end by subtracting the records just received
		reached = leaderEnd - (at.End - asked)
	}
	moves := at.End >= reached
	if !f.catchUp {
		f.mu.Lock()
		switch {
		case moves:
			p.behind = time.Time{}
		case p.behind.IsZero():
			p.behind = time.Now()
		}
		moves = !p.behind.IsZero() && time.Since(p.behind) > fallBack
		f.mu.Unlock()
	}
	if moves {
		f.all.move(p.Partition, f.source, epoch)
	}
}

// partitionFor returns the partition of a response entry, or nil if it is no longer fetched. current reports
// whether the entry is for its current leader epoch.
func (f *fetcher) partitionFor(q *replicav1.Records_Partition) (p *followed, current bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	p = f.numbers[q.GetNumber()]
	return p, p != nil && q.GetLeaderEpoch() == p.epoch
}

var (
	errRejected  = errors.New("replication: the leader rejected the fetch")
	errNotLeader = fmt.Errorf("%w: %s", errRejected, replicav1.Records_REFUSAL_NOT_LEADER)
)

func rejectionError(r replicav1.Records_Refusal) error {
	switch r {
	case replicav1.Records_REFUSAL_NONE:
		return nil
	case replicav1.Records_REFUSAL_NOT_LEADER:
		return errNotLeader
	case replicav1.Records_REFUSAL_STORAGE:
		return fmt.Errorf("%w because it cannot read its log", errRejected)
	}
	return fmt.Errorf("%w: %s", errRejected, r)
}
