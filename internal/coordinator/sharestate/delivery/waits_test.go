package delivery

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestBackoffDoublesUpToItsMaximum(t *testing.T) {
	for _, tc := range []struct {
		backoff Backoff
		want    []time.Duration
	}{
		{Backoff{Max: time.Hour}, []time.Duration{0, 0, 0, 0}},
		{Backoff{Initial: 5, Max: 30}, []time.Duration{5, 10, 20, 30}},
		{Backoff{Initial: 50, Max: 30}, []time.Duration{50, 50, 50, 50}},
	} {
		for i, want := range tc.want {
			if got := tc.backoff.Wait(int16(i + 1)); got != want {
				t.Errorf("%+v waits %d after %d deliveries, want %d", tc.backoff, got, i+1, want)
			}
		}
	}
}

func TestJitterSpreadsPartitionsOverATenthOfTheWait(t *testing.T) {
	var waits []time.Duration
	for seed := range uint64(200) {
		failedAt := time.Duration(seed) * 7 * time.Millisecond
		waits = append(waits, Backoff{Initial: time.Minute, Seed: seed}.due(failedAt, 1)-failedAt)
	}
	if least, most := slices.Min(waits), slices.Max(waits); least < time.Minute || most > 66*time.Second || most-least < 4*time.Second {
		t.Errorf("the waits range from %v to %v", least, most)
	}
}

func TestLoadKeepsNoSpansForRecordsInBackoff(t *testing.T) {
	var s Snapshot
	for i := range int64(1000) {
		s.Batches = append(s.Batches, Batch{First: 2 * i, Last: 2 * i, Deliveries: 1}, Batch{First: 2*i + 1, Last: 2*i + 1, State: Archived})
	}
	s.Batches = append(s.Batches, Batch{First: 2000, Last: 2000, State: Archiving, Deliveries: 1})
	p := Load(0, s, Rules{MaxLocks: 100, Backoff: Backoff{Initial: time.Minute}})
	if other := p.Bytes() - p.BackoffBytes(); p.InBackoff() != 1000 || other > idleSpans*spanBytes {
		t.Errorf("%d records in backoff, and %d bytes for one other record", p.InBackoff(), other)
	}
}

// job is what a consumer knows about a record.
type job struct {
	stamp, arrival time.Duration
	deliveries     int16
	notBefore      time.Duration // because of a committed release
	accepted       bool          // and committed
	lettered       bool
}

// queue drives a Partition as its leader does, and stores its writes as the coordinator does.
type queue struct {
	t      *testing.T
	rng    *rand.Rand
	rules  Rules
	p      *Partition
	now    time.Duration
	jobs   []job
	held   []int64
	stored Snapshot

	updates, mostWaiting int
}

func (q *queue) produce(n int) {
	for range n {
		skew := []time.Duration{0, 0, 0, -time.Second, 1000 * time.Hour}[q.rng.IntN(5)]
		q.jobs = append(q.jobs, job{stamp: q.now + skew, arrival: q.now})
	}
	q.p.Observe(q.now, int64(len(q.jobs)))
}

func (q *queue) acquire() {
	q.p.Advance(q.now)
	first, last, ok := q.p.Wanted(100)
	if !ok {
		return
	}
	var log []Extent
	for o := first; o <= min(last, int64(len(q.jobs))-1); o++ {
		log = append(log, Extent{First: o, Last: o, Age: q.now - q.jobs[o].stamp})
	}
	for _, b := range q.p.Acquire(q.now, Demand{Owner: 1, MaxRecords: 100, Strict: true}, log).Ranges {
		for o := b.First; o <= b.Last; o++ {
			j := &q.jobs[o]
			if j.accepted || q.now < max(j.notBefore, min(j.stamp, j.arrival)+q.rules.Delay) {
				q.t.Fatalf("offset %d is delivered at %v: %+v", o, q.now, *j)
			}
			j.deliveries, q.held = b.Deliveries, append(q.held, o)
		}
	}
	if len(q.held) > 2*q.rules.MaxLocks {
		q.t.Fatalf("%d records are locked", len(q.held))
	}
}

// acknowledge releases a third of the held records, accepts the others, and writes.
func (q *queue) acknowledge() {
	slices.Sort(q.held)
	var acks []Ack
	for _, o := range q.held {
		acks = append(acks, Ack{o, o, []AckType{[]AckType{Accept, Accept, Release}[q.rng.IntN(3)]}})
	}
	if _, err := q.p.Acknowledge(q.now, 1, acks); err != nil {
		q.t.Fatal(err)
	}
	if !q.write() {
		return // the consumer repeats the acknowledgments
	}
	for _, a := range acks {
		j := &q.jobs[a.First]
		j.accepted, j.notBefore = a.Types[0] == Accept, q.now+q.rules.Backoff.Wait(j.deliveries)
	}
	q.held = nil
}

// write reports whether the write has committed. Every write must leave the state that a snapshot has.
func (q *queue) write() bool {
	w := q.p.BeginWrite()
	whole := q.p.snapshot()
	committed := q.rng.IntN(50) > 0
	q.p.EndWrite(q.now, committed)
	switch {
	case !committed:
		return false
	case w.Update:
		q.stored.Amend(w.Snapshot)
		q.updates++
	default:
		q.stored = w.Snapshot
	}
	if q.stored.StartOffset != whole.StartOffset || !slices.Equal(unfinished(q.stored), unfinished(whole)) || q.stored.Completed() != whole.Completed() {
		q.t.Fatalf("the stored state is %v, want %v", q.stored, whole)
	}
	return true
}

func unfinished(s Snapshot) []Batch {
	return slices.DeleteFunc(slices.Clone(s.Batches), func(b Batch) bool { return b.State.Terminal() })
}

func (q *queue) step() {
	switch n := q.rng.IntN(200); {
	case n < 70:
		q.acquire()
	case n < 140:
		q.acknowledge()
	case n < 180:
		q.now += time.Duration(q.rng.IntN(300)) * time.Millisecond
	case n < 183:
		q.p.Abandon(q.now, 1)
		q.held = nil
	case n < 186:
		q.p.Postpone(q.now, time.Second, q.p.end-q.rng.Int64N(200), int64(len(q.jobs)))
	case n < 196:
		letters := q.p.DeadLetters(1000)
		for _, b := range letters.Batches {
			for o := b.First; o <= b.Last; o++ {
				q.jobs[o].lettered = true
			}
		}
		q.p.Archive(letters, 1000)
	case n < 199 && len(q.held) == 0:
		q.p.Suspend(q.now)
	case n == 199:
		q.p, q.held = Load(q.now, q.stored, q.rules), nil
		q.p.Observe(q.now, int64(len(q.jobs)))
	}
	q.mostWaiting = max(q.mostWaiting, int(q.p.retries.records))
}

// TestNoRecordIsEarlyOrLost runs queues through failed writes, crashed consumers and leader changes.
func TestNoRecordIsEarlyOrLost(t *testing.T) {
	updates := 0
	for seed := range uint64(12) {
		rules := Rules{
			DeliveryLimit: 3, MaxLocks: 100, LockDuration: time.Hour, DeadLetters: true, MaxWaiting: 300,
			Backoff: Backoff{Initial: time.Second, Max: time.Minute, Seed: seed}, Delay: time.Duration(seed%2) * time.Second,
		}
		q := &queue{t: t, rng: rand.New(rand.NewPCG(seed, 0)), rules: rules, p: Load(0, Snapshot{}, rules)}
		for steps := 0; len(q.jobs) < 3000 || q.stored.StartOffset < int64(len(q.jobs)); steps++ {
			if len(q.jobs) < 3000 {
				q.produce(q.rng.IntN(50))
			}
			q.step()
			if steps > 50_000 {
				t.Fatalf("seed %d stalls at offset %d", seed, q.stored.StartOffset)
			}
		}
		if o := slices.IndexFunc(q.jobs, func(j job) bool { return j.accepted == j.lettered }); o >= 0 {
			t.Errorf("seed %d: offset %d ends as %+v", seed, o, q.jobs[o])
		}
		if q.mostWaiting > rules.MaxWaiting+2*rules.MaxLocks {
			t.Errorf("seed %d: %d records waited", seed, q.mostWaiting)
		}
		updates += q.updates
	}
	if updates == 0 {
		t.Error("no write was an update")
	}
}

func TestRetentionRemovesRecordsInBackoff(t *testing.T) {
	rules := Rules{DeliveryLimit: 5, MaxLocks: 100, MaxWaiting: 100, Backoff: Backoff{Initial: time.Second}}
	p := Load(0, Snapshot{Batches: []Batch{{0, 3, Available, 1}, {4, 5, Acknowledged, 1}, {6, 9, Available, 1}}}, rules)
	if n := p.WaitingBelow(8); n != 6 {
		t.Errorf("%d waiting records would be deleted, want 6", n)
	}
	p.Trim(8)
	if w, stored := p.Retries(0), p.BeginWrite(); w.Records != 2 || stored.StartOffset != 8 {
		t.Errorf("%d records wait, and the stored state is %v", w.Records, stored)
	}
}

func TestDeletedRecordsOfADelayAreCountedOnce(t *testing.T) {
	p := Load(0, Snapshot{StartOffset: 3}, Rules{Delay: time.Hour})
	before := p.WaitingBelow(8)
	p.Trim(8)
	if after := p.WaitingBelow(8); before != 5 || after != 0 {
		t.Errorf("counted %d records before the trim and %d after it, want 5 and 0", before, after)
	}
}

func TestScatteredRetriesShareAFetchUntilTheirLastDelivery(t *testing.T) {
	rules := Rules{DeliveryLimit: 5, MaxLocks: 100, MaxWaiting: 100, Backoff: Backoff{Initial: time.Second}}
	for deliveries, want := range map[int16]int{2: 10, 3: 5, 4: 1} {
		var stored Snapshot
		for offset := int64(0); offset < 20; offset += 2 {
			stored.Batches = append(stored.Batches, Batch{offset, offset, Available, deliveries}, Batch{offset + 1, offset + 1, Acknowledged, 1})
		}
		p := Load(0, stored, rules)
		p.Advance(time.Hour)
		if a := p.Acquire(time.Hour, Demand{Owner: 1, MaxRecords: 100}, []Extent{{Last: 19}}); a.Records != want {
			t.Errorf("after %d deliveries, a fetch acquires %v, want %d records", deliveries, a.Ranges, want)
		}
	}
}

func TestLaterOffsetsLeaveTheLockLimitToEarlierRetries(t *testing.T) {
	rules := Rules{DeliveryLimit: 10, MaxLocks: 100, LockDuration: time.Hour, MaxWaiting: 1000, Backoff: Backoff{Initial: time.Second, Max: time.Hour}}
	for name, deliveries := range map[string]int16{"retries that were due first": 1, "first deliveries of an earlier leader": 0} {
		p := Load(0, Snapshot{Batches: []Batch{{0, 300, Available, 3}, {301, 399, Available, deliveries}, {400, 400, Acknowledged, 1}}}, rules)
		p.Advance(2 * time.Second)
		var fetches []int
		for p.StartOffset() <= 400 {
			p.Advance(time.Minute)
			first, last, _ := p.Wanted(100)
			a := p.Acquire(time.Minute, Demand{Owner: 1, MaxRecords: 100, Strict: true}, []Extent{{First: first, Last: last}})
			for _, b := range a.Ranges {
				if _, err := p.Acknowledge(time.Minute, 1, []Ack{{b.First, b.Last, []AckType{Accept}}}); err != nil {
					t.Fatal(err)
				}
			}
			p.BeginWrite()
			p.EndWrite(time.Minute, true)
			fetches = append(fetches, a.Records)
			if a.Records != 100 {
				break
			}
		}
		if want := []int{100, 100, 100, 100}; !slices.Equal(fetches, want) {
			t.Errorf("with %s, the fetches have %v records, want %v", name, fetches, want)
		}
	}
}

func TestNewRecordsOvertakeUnreadableRetries(t *testing.T) {
	rules := Rules{DeliveryLimit: 5, MaxLocks: 100, MaxWaiting: 100, Backoff: Backoff{Initial: time.Second}}
	p := Load(0, Snapshot{Batches: []Batch{{0, 1, Available, 1}, {2, 9, Acknowledged, 1}}}, rules)
	wantFirst := func(now time.Duration, want int64) {
		t.Helper()
		p.Advance(now)
		if first, _, _ := p.Wanted(1); first != want || p.StartOffset() != 0 || p.Dirty() {
			t.Fatalf("at %v, offset %d is next, want %d; the state is %v", now, first, want, p.snapshot())
		}
	}
	wantFirst(time.Minute, 0)
	postpone := func(below, logEnd int64) bool { return p.Postpone(time.Minute, 59*time.Minute, below, logEnd) }
	if postpone(5, 10) || postpone(11, 20) || !postpone(5, 11) {
		t.Fatal("retries must be postponed exactly if a new record is readable")
	}
	wantFirst(time.Hour-1, 10)
	wantFirst(time.Hour, 0)
}

func TestReadableRetriesOvertakeUnreadableOnes(t *testing.T) {
	rules := Rules{DeliveryLimit: 5, MaxLocks: 100, MaxWaiting: 100, Backoff: Backoff{Initial: time.Second, Max: time.Hour}}
	for _, unreadable := range []int64{1, 500} { // 500 exceed both limits
		p := Load(0, Snapshot{Batches: []Batch{{0, unreadable - 1, Available, 1}, {unreadable, unreadable, Available, 3}}}, rules)
		postponeAt := func(now time.Duration) bool {
			p.Advance(now)
			return p.Postpone(now, time.Second, unreadable, unreadable+1)
		}
		if postponeAt(2*time.Second) || !postponeAt(time.Minute) {
			t.Fatalf("%d retries must be postponed exactly if the readable one is due", unreadable)
		}
		for i, want := range []int64{unreadable, 0} {
			now := time.Minute + time.Duration(i)*time.Second
			p.Advance(now)
			if first, _, ok := p.Wanted(1); !ok || first != want {
				t.Errorf("at %v, offset %d is next, want %d", now, first, want)
			}
		}
	}
}

func TestAPartitionIsFullUntilItsRetriesSucceed(t *testing.T) {
	rules := Rules{DeliveryLimit: 5, MaxLocks: 100, LockDuration: time.Hour, MaxWaiting: 200, Backoff: Backoff{Initial: time.Second}}
	p := Load(0, Snapshot{Batches: []Batch{{0, 199, Available, 1}}}, rules)
	p.Advance(time.Minute)
	p.Acquire(time.Minute, Demand{Owner: 1, MaxRecords: 50, Strict: true}, []Extent{{Last: 199}})
	if !p.Full(201) || p.Full(200) {
		t.Error("with retries in flight, the partition must be full exactly if it has a new record")
	}
	if _, err := p.Acknowledge(time.Minute, 1, []Ack{{0, 49, []AckType{Accept}}}); err != nil {
		t.Fatal(err)
	}
	p.BeginWrite()
	p.EndWrite(time.Minute, true)
	if p.Full(201) {
		t.Error("the partition is full although retries have succeeded")
	}
}
