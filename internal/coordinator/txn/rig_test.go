package txn

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// rig runs a machine the way a shard does, but the test decides when records commit and when markers are written.
type rig struct {
	t   testing.TB
	o   Options
	m   *Machine
	now coordinator.Now

	log       []coordinator.Record
	position  coordinator.Position
	committed int                 // records of log
	replies   []coordinator.Reply // that wait for the commit
	timers    map[any]time.Time
	markers   []*Markers // handed out, and neither written nor canceled
	written   []*Markers
	nextID    int64
	floor     int64

	holdCommits, holdMarkers bool
}

const timeout = time.Minute

var p0, p1 = Partition{"t", 0}, Partition{"t", 1}

func newRig(t testing.TB, change ...func(*Options)) *rig {
	r := &rig{t: t, now: coordinator.Now{Time: time.Unix(0, 0), Millis: 1_700_000_000_000}, nextID: 1000}
	r.o = Options{
		MaxTimeout: 15 * time.Minute, Expiration: 7 * 24 * time.Hour, ExpirationCheck: time.Hour, MaxEventBytes: 1 << 20,
		Started: r.now, Usage: NewUsage(1<<30, nil), Logger: slog.New(slog.DiscardHandler),
		Reversed: func(Partition) bool { return false },
		WriteMarkers: func(m *Markers) func() {
			r.markers = append(r.markers, m)
			return func() { r.markers = slices.DeleteFunc(r.markers, func(o *Markers) bool { return o == m }) }
		},
	}
	for _, c := range change {
		c(&r.o)
	}
	r.takeOver()
	return r
}

// takeOver replaces the machine with one that loads the log. Records that have not committed are inherited.
func (r *rig) takeOver() {
	if r.m != nil {
		for _, reply := range append(r.replies, r.m.Unload()...) {
			reply(coordinator.ErrNotCoordinator)
		}
	}
	r.m, r.replies, r.timers, r.position = New(r.o), nil, map[any]time.Time{}, coordinator.Inherited
	r.now.Epoch++
	for i, rec := range r.log {
		if rec.Position = coordinator.Committed; i >= r.committed {
			rec.Position = coordinator.Inherited
		}
		r.must(r.m.Apply(rec))
	}
	r.run(r.m.Loaded(r.now))
}

// seed stores a state, as if an earlier coordinator had written it.
func (r *rig) seed(id string, p Producer) {
	md := Metadata{
		Producer: p, PreviousID: NoProducerID, NextID: NoProducerID, StartMillis: -1, UpdateMillis: r.now.Millis,
		TimeoutMillis: int32(timeout.Milliseconds()),
	}
	r.log = append(r.log, md.Record(id))
	r.committed++
	r.takeOver()
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) run(res coordinator.Result) {
	for _, tm := range res.Timers {
		r.timers[tm.ID] = r.now.Time.Add(tm.After)
		if tm.After < 0 {
			delete(r.timers, tm.ID)
		}
	}
	if len(res.Records) > 0 {
		r.position++
	}
	for _, rec := range res.Records {
		rec.Position = r.position
		r.must(r.m.Apply(rec))
		r.log = append(r.log, rec)
	}
	for _, reply := range res.Replies {
		if res.NoWait || r.committed == len(r.log) {
			reply(nil)
		} else {
			r.replies = append(r.replies, reply)
		}
	}
	for _, step := range res.Then {
		r.run(step(r.now))
	}
	if !r.holdCommits {
		r.commit()
	}
}

func (r *rig) commit() {
	r.committed = len(r.log)
	r.m.Committed(r.position)
	replies := r.replies
	r.replies = nil
	for _, reply := range replies {
		reply(nil)
	}
	if !r.holdMarkers {
		r.writeMarkers()
	}
}

// writeMarkers completes the oldest decided transaction, if there is one.
func (r *rig) writeMarkers() {
	if len(r.markers) > 0 {
		r.written = append(r.written, r.markers[0])
		r.run(r.m.MarkersWritten(r.now, r.markers[0]))
	}
}

// advance moves both clocks and fires the timers.
func (r *rig) advance(d time.Duration) {
	until := r.now.Time.Add(d)
	moveTo := func(t time.Time) {
		r.now.Time, r.now.Millis = t, r.now.Millis+t.Sub(r.now.Time).Milliseconds()
	}
	for {
		id := slices.MinFunc(slices.Collect(maps.Keys(r.timers)), func(a, b any) int { return r.timers[a].Compare(r.timers[b]) })
		if r.timers[id].After(until) {
			moveTo(until)
			return
		}
		moveTo(r.timers[id])
		delete(r.timers, id)
		r.run(r.m.Expire(r.now, id))
	}
}

// answer is the outcome of a request, once done is set.
type answer struct {
	done     bool
	producer Producer
	err      error
}

func (r *rig) send(req Request) *answer {
	a := &answer{}
	r.run(r.m.Handle(r.now, req, func(p Producer, err error) {
		if a.done {
			r.t.Errorf("%+v was answered twice", req)
		}
		*a = answer{true, p, err}
	}))
	return a
}

// call sends a request as the broker does, with an unused producer id if the machine asks for one.
func (r *rig) call(request func(unusedID int64) Request) *answer {
	a := r.send(request(NoProducerID))
	if errors.Is(a.err, ErrNeedsProducerID) {
		r.nextID++
		a = r.send(request(r.nextID))
	}
	return a
}

const v1, v2 = false, true

func (r *rig) initAs(id string, p Producer) *answer {
	return r.call(func(unused int64) Request {
		return Init{ID: id, Timeout: timeout, Producer: p, Floor: r.floor, UnusedID: unused}
	})
}

func (r *rig) init(id string) Producer {
	r.t.Helper()
	return r.ok(r.initAs(id, NoProducer))
}

func (r *rig) add(id string, p Producer, version2 bool, partitions ...Partition) *answer {
	return r.send(Add{Transaction{id, p.ID, p.Epoch, version2}, partitions})
}

func (r *rig) end(id string, p Producer, version2, commit bool) *answer {
	return r.call(func(unused int64) Request {
		return End{Transaction: Transaction{id, p.ID, p.Epoch, version2}, Commit: commit, UnusedID: unused}
	})
}

func (r *rig) ok(a *answer) Producer {
	r.t.Helper()
	if !a.done || a.err != nil {
		r.t.Fatalf("got %+v, want success", *a)
	}
	return a.producer
}

func (r *rig) returns(a *answer, want Producer) {
	r.t.Helper()
	if got := r.ok(a); got != want {
		r.t.Fatalf("got producer %v, want %v", got, want)
	}
}

func (r *rig) fails(a *answer, want error) {
	r.t.Helper()
	if !errors.Is(a.err, want) || a.producer != NoProducer {
		r.t.Fatalf("got %+v, want error %q", *a, want)
	}
}

// rejects checks that a request fails and writes nothing.
func (r *rig) rejects(request func() *answer, want error) {
	r.t.Helper()
	before := len(r.log)
	r.fails(request(), want)
	if len(r.log) != before {
		r.t.Fatalf("a rejected request wrote %d records", len(r.log)-before)
	}
}

func (r *rig) isIn(id string, want State) {
	r.t.Helper()
	if md := r.m.metadata(id); md == nil || md.State != want {
		r.t.Fatalf("%s has %+v, want state %v", id, md, want)
	}
}

func next(p Producer) Producer { return Producer{p.ID, p.Epoch + 1} }
