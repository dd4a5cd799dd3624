package txn

import (
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"
)

func TestIdleIDsExpire(t *testing.T) {
	r := newRig(t, func(o *Options) { o.Expiration, o.ExpirationCheck = 10*time.Minute, time.Minute })
	idle, busy := r.init("idle"), r.init("busy")
	r.ok(r.add("stuck", r.init("stuck"), v2, p0))
	r.holdMarkers = true
	r.now.Millis += 24 * 3_600_000 // a jump of the wall clock expires nothing
	r.advance(5 * time.Minute)
	r.ok(r.end("busy", busy, v2, rollBack))
	r.takeOver()
	r.advance(4 * time.Minute)
	r.isIn("idle", Empty)
	r.advance(time.Minute)
	r.takeOver()
	r.rejects(func() *answer { return r.add("idle", idle, v2, p0) }, ErrProducerIDMapping)
	r.isIn("busy", CompleteAbort)
	r.advance(time.Hour)
	r.isIn("stuck", PrepareAbort)
	if got := r.o.Usage.totals(); got.ids != 1 || got.open != 1 {
		t.Errorf("got %+v", got)
	}
	if p := r.ok(r.initAs("idle", idle)); p.ID == idle.ID {
		t.Error("an expired id kept its producer id")
	}
}

func TestExpiryContinuesBeyondOneBatch(t *testing.T) {
	r := newRig(t, func(o *Options) { o.Expiration = time.Hour })
	for i := range 2 * expiryBytes / 1000 {
		r.init(fmt.Sprintf("%1000d", i))
	}
	r.advance(time.Hour)
	if len(r.m.ids) > 0 || r.o.Usage.bytes.Load() != 0 {
		t.Errorf("%d ids and %d bytes are left", len(r.m.ids), r.o.Usage.bytes.Load())
	}
}

func TestMemoryLimit(t *testing.T) {
	const limit = 1 << 20
	r := newRig(t, func(o *Options) { o.Usage = NewUsage(limit, nil) })
	p := r.init("regular")
	n := 0
	for ; r.initAs(fmt.Sprint("checkpoint-", n), NoProducer).err == nil; n++ {
		if r.o.Usage.bytes.Load() > limit {
			t.Fatalf("%d ids exceed the limit", n)
		}
	}
	makeRoom := func() { r.run(r.m.MakeRoom(r.now, r.must)) }
	r.advance(earlyExpiration - time.Second)
	makeRoom()
	r.rejects(func() *answer { return r.initAs("one-more-checkpoint", NoProducer) }, ErrNoRoom)

	// Existing ids keep working, and their transactions are bounded too.
	r.ok(r.add("regular", p, v2, p0))
	var err error
	for i := 0; err == nil; i++ {
		id := fmt.Sprint("checkpoint-", n-1-i)
		err = r.add(id, r.m.metadata(id).Producer, v2, p0).err
	}
	if !errors.Is(err, ErrNoRoom) || r.o.Usage.bytes.Load() > limit {
		t.Fatalf("got %v at %d bytes", err, r.o.Usage.bytes.Load())
	}
	r.ok(r.end("regular", p, v2, commit))

	r.advance(timeout)
	makeRoom()
	r.init("one-more-checkpoint")
	r.isIn("regular", CompleteCommit)
	if r.m.metadata("checkpoint-0") != nil || r.m.metadata(fmt.Sprint("checkpoint-", n/2)) == nil {
		t.Error("making room must remove the oldest ids, and only a few")
	}
	r.m.Unload()
	if left := r.o.Usage.bytes.Load(); left != 0 {
		t.Errorf("%d bytes are charged after Unload", left)
	}
}

func TestMemoryOfIDs(t *testing.T) {
	const ids = 100_000
	heap := func() int64 {
		runtime.GC()
		var s runtime.MemStats
		runtime.ReadMemStats(&s)
		return int64(s.HeapAlloc)
	}
	r := newRig(t)
	before := heap()
	for i := range ids {
		id := fmt.Sprintf("orders-enrichment-5f3c0d9e-8a41-4b7e-9c62-%012d", i)
		p := r.init(id)
		r.add(id, p, v2, p0)
		r.ok(r.end(id, p, v2, commit))
		r.log, r.committed, r.written = r.log[:0], 0, r.written[:0]
	}
	used, charged := heap()-before, r.o.Usage.bytes.Load()
	t.Logf("%d ids take %.1f MiB, and are charged %.1f MiB", len(r.m.ids), float64(used)/(1<<20), float64(charged)/(1<<20))
	// The garbage collector lets the heap grow to twice the live data.
	if 2*used > 100<<20 || used > charged {
		t.Error("that is too much")
	}
}
