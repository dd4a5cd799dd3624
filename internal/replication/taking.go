package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

// flushWait is how long the next fetch waits for the flush of the records before it, so that one message acknowledges them and asks for more.
const flushWait = 5 * time.Millisecond

// fallBack is after how long a replica that was about to enter the ISR goes back to those that catch up.
const fallBack = time.Second

// taken is what an answer has for several partitions.
type taken struct {
	fetched []replica.Fetched
	of      []*followed
	bytes   []int // of records
}

func newTaken(partitions int) taken {
	return taken{make([]replica.Fetched, 0, partitions), make([]*followed, 0, partitions), make([]int, 0, partitions)}
}

func (t *taken) add(f replica.Fetched, of *followed, bytes uint32) {
	t.fetched, t.of, t.bytes = append(t.fetched, f), append(t.of, of), append(t.bytes, int(bytes))
}

// take hands an answer to the logs, and waits a moment for their flush. A replica that catches up waits until its end: the disk is to have no more of
// that before it than one answer. Logs that have to be cut first wait for the disk by themselves: after a failover these may be many, and others go on.
func (f *fetcher) take(ctx context.Context, a *answer) {
	answered := a.message.GetPartitions()
	if len(answered) == 0 {
		return // a sign of life
	}
	f.mu.Lock()
	f.taking = true
	f.mu.Unlock()
	records, cuts := newTaken(len(answered)), taken{}
	for i, q := range answered {
		p, current := f.answeredFor(q)
		if p == nil {
			continue
		}
		t := replica.Fetched{Partition: p.Partition, LeaderEpoch: q.GetLeaderEpoch(), Asked: q.GetAsked(), Leader: replica.LeaderLog{
			Start: q.GetStart(), End: q.GetEnd(), Watermark: q.GetWatermark(), OutOfRange: q.GetOutOfRange(),
			Diverges: q.GetDiverges(), Epoch: q.GetEpoch(), EpochEnd: q.GetEpochEnd(), Prefix: prefixOf(q.GetPrefix()),
			PurgeOffset: q.GetPurgeOffset(), Legacy: !a.message.GetChecksPurges(),
		}}
		err := refused(q.GetRefusal())
		if err == nil {
			t.Batches, err = plausible(a.parts[i].batches, q, p.Sparse())
			err = cmp.Or(err, a.parts[i].err)
		}
		switch {
		case err != nil && len(t.Batches) == 0: // else the next fetch begins at the damage
			if current {
				corrupt := !errors.Is(err, errRefused)
				if corrupt {
					p.SetStalled(true)
				}
				f.failed(p, err, corrupt)
				f.bypass(ctx, p, t)
			}
		case t.Leader.Diverges || t.Leader.OutOfRange:
			if _, cut := f.all.cut.LoadOrStore(p.Partition, nil); !cut { // else it is fetched again after that
				cuts.add(t, p, 0)
			}
		default:
			records.add(t, p, q.GetBytes())
		}
	}
	if len(cuts.of) > 0 {
		f.cutting.Go(func() {
			f.hand(&cuts, func() {})
			f.all.endCut(cuts.of)
			signal(f.wake)
		})
	}
	f.all.received.Add(float64(a.bytes))
	if !f.catchUp {
		f.all.followed.Add(uint64(a.bytes))
	}
	flushed := make(chan struct{})
	waiting := f.hand(&records, func() {
		f.all.acknowledge(records.of)
		close(flushed)
	})
	if dir := f.o.Replicas.Directory(); waiting && a.bytes < bulkBytes {
		dir.RunRound()
	} else {
		dir.StartRound()
	}
	if waiting {
		f.awaitFlush(ctx, flushed)
	}
}

// awaitFlush waits until flushed is closed, or until the next fetch is due without it.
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

// hand hands the partitions' logs what is for them, and has the partitions fetched again. flushed and waiting are those of replica.Manager.QueueFetched.
func (f *fetcher) hand(t *taken, flushed func()) (waiting bool) {
	waiting = f.o.Replicas.QueueFetched(t.fetched, flushed)
	for i := range t.fetched {
		if err := t.fetched[i].Err; err != nil && !errors.Is(err, replica.ErrNotFollower) {
			t.of[i].SetStalled(true)
			f.failed(t.of[i], err, errors.Is(err, storage.ErrNotContiguous))
			if errors.Is(err, storage.ErrCorrupt) { // the truncation point lies in corrupt data
				t.of[i].Recopy(err)
			}
		} else {
			t.of[i].SetStalled(false)
			f.well(t.of[i], t.bytes[i], err != nil)
			f.place(t.of[i], t.fetched[i].Asked, t.fetched[i].Leader.End)
		}
	}
	return waiting
}

// place finds the right stream for a replica that is not in sync. When it has all that the leader had at the answer before, the leader begins to wait for it
// with the high watermark, and is about to ask for a larger ISR. On the stream of those that catch up its last records would come after what all others lack,
// and after pauses. So it goes to the other stream, and comes back if it falls behind there.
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
	if reached == 0 { // the first answer: what the leader had before it is not known, but hardly less than this without as much as has come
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

// answeredFor returns the partition that an answer is for, nil if it is not fetched any more, and whether the answer is for a fetch in its present leader epoch.
func (f *fetcher) answeredFor(q *replicav1.Records_Partition) (p *followed, current bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	p = f.numbers[q.GetNumber()]
	return p, p != nil && q.GetLeaderEpoch() == p.epoch
}

var (
	errRefused   = errors.New("replication: the leader rejected the fetch")
	errNotLeader = fmt.Errorf("%w: %s", errRefused, replicav1.Records_REFUSAL_NOT_LEADER)
)

func refused(r replicav1.Records_Refusal) error {
	switch r {
	case replicav1.Records_REFUSAL_NONE:
		return nil
	case replicav1.Records_REFUSAL_NOT_LEADER:
		return errNotLeader
	case replicav1.Records_REFUSAL_STORAGE:
		return fmt.Errorf("%w because it cannot read its log", errRefused)
	}
	return fmt.Errorf("%w: %s", errRefused, r)
}
