package fetch

import (
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// join opens a session and loads its partitions, without acquiring records.
func (m *member) join(indexes ...int32) {
	m.b.t.Helper()
	m.send(Request{Partitions: named(indexes...), Fetch: &Fetch{}}).wantRecords("")
}

func TestTheLimitsOfAFetch(t *testing.T) {
	// Each partition has two batches of five records. A batch has about 600 bytes.
	for _, tc := range []struct {
		name              string
		limit             func(*Fetch)
		acquired, batches string
	}{
		{"none", func(*Fetch) {}, "0:0-9x1 1:0-9x1", "0-4 5-9 0-4 5-9"},
		{"no records", func(f *Fetch) { f.MaxRecords = 0 }, "", ""},
		{"a batch is completed", func(f *Fetch) { f.MaxRecords = 3 }, "0:0-4x1", "0-4"},
		{"a strict limit", func(f *Fetch) { f.MaxRecords, f.Strict = 3, true }, "0:0-2x1", "0-4"},
		{"partitions share the records", func(f *Fetch) { f.MaxRecords, f.Strict = 12, true }, "0:0-9x1 1:0-1x1", "0-4 5-9 0-4"},
		{"the batch size splits ranges", func(f *Fetch) { f.MaxRecords, f.BatchSize = 10, 5 }, "0:0-4x1 0:5-9x1", "0-4 5-9"},
		{"the first batch exceeds the bytes", func(f *Fetch) { f.MaxBytes = 1 }, "0:0-4x1", "0-4"},
		{"no other batch exceeds the bytes", func(f *Fetch) { f.MaxBytes = 1500 }, "0:0-9x1", "0-4 5-9"},
		{"partitions share the bytes", func(f *Fetch) { f.MaxBytes = 2100 }, "0:0-9x1 1:0-4x1", "0-4 5-9 0-4"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			onBroker(t, func(t *testing.T, b *broker) {
				b.produce(0, 5, 5)
				b.produce(1, 5, 5)
				m, f := b.member("a"), limits()
				m.join(0, 1)
				tc.limit(f)
				c := m.send(Request{Fetch: f})
				c.wantRecords(tc.acquired)
				if c.batches != tc.batches {
					t.Errorf("got the batches %q, want %q", c.batches, tc.batches)
				}
			})
		})
	}
}

func TestABacklogDoesNotStarveOtherPartitions(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.produce(0, 1, 1, 1)
		b.produce(1, 1)
		m, f := b.member("a"), limits()
		m.join(0, 1)
		f.MaxRecords = 1
		for _, want := range []string{"0:0-0x1", "1:0-0x1", "0:1-1x1", "0:2-2x1"} {
			m.send(Request{Fetch: f}).wantRecords(want)
		}
	})
}

func TestIsolationLevels(t *testing.T) {
	for level, want := range map[string]string{
		"read_uncommitted": "0:0-3x1 0:6-7x1 0:9-10x1",
		"read_committed":   "0:2-3x1 0:6-7x1",
	} {
		t.Run(level, func(t *testing.T) {
			onBroker(t, func(_ *testing.T, b *broker) {
				b.group["share.isolation.level"] = level
				b.transact(1, 0) // 0-1
				b.transact(2, 0) // 2-3
				b.end(1, false)  // 4
				b.end(2, true)   // 5
				b.transact(1, 2) // 6-7
				b.end(1, true)   // 8
				b.transact(3, 0) // 9-10
				b.member("a").poll(0).wantRecords(want)
			})
		})
	}
}

// transact writes two transactional records to partition 0.
func (b *broker) transact(producer int64, sequence int32) {
	b.t.Helper()
	guard, err := b.partition(0).Guard(producer, 0, sequence)
	b.must(err)
	builder := record.NewBuilder()
	builder.ProducerID, builder.ProducerEpoch, builder.BaseSequence, builder.Transactional = producer, 0, sequence, true
	b.write(0, storage.Append{Batch: b.batch(builder, 2), Rules: producers.Rules{Guard: guard}})
}

func (b *broker) end(producer int64, commit bool) {
	b.t.Helper()
	b.write(0, replica.Marker{ProducerID: producer, Commit: commit}.Append(time.Now().UnixMilli()))
}

// Without its marker, an aborted transaction would appear to include the producer's next one.
func TestACompactionBetweenAReadAndItsVerification(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		for i, commit := range []bool{false, true} {
			guard, err := b.partition(0).Guard(7, 0, int32(i))
			b.must(err)
			builder := record.NewBuilder()
			builder.ProducerID, builder.ProducerEpoch, builder.BaseSequence, builder.Transactional = 7, 0, int32(i), true
			builder.Add(time.Now().UnixMilli(), []byte("key"), []byte("value"))
			b.write(0, storage.Append{Batch: b.batch(builder, 0), Rules: producers.Rules{Guard: guard}})
			b.end(7, commit)
		}
		p, w := &partition{source: b.partition(0)}, window{last: 3, committed: true}
		r, err := p.readLog(w, 1<<20)
		b.must(err)

		b.publish(metadata.ConfigRecord("jobs", map[string]string{
			"cleanup.policy": "compact", "delete.retention.ms": "1000", "min.cleanable.dirty.ratio": "0", "segment.ms": "1000",
		}))
		for range 4 {
			b.produce(0, 1)
			pass(20 * time.Second)
		}
		later, err := p.readLog(w, 1<<20)
		later.Records.Release()
		if err != nil || len(r.Aborted) != 1 || len(later.Aborted) != 0 {
			t.Errorf("the aborted transactions were %v, and are %v (%v)", r.Aborted, later.Aborted, err)
		}

		var l layout
		err = p.describe(&l, &r, w)
		r.Records.Release()
		committed := func(e delivery.Extent) bool { return e.First == 2 && !e.Gap }
		if err != nil || !slices.ContainsFunc(l.extents, committed) {
			t.Errorf("offset 2 is missing from %+v (%v)", l.extents, err)
		}
	})
}

func TestWhatEndsTheWaitOfAFetch(t *testing.T) {
	for _, tc := range []struct {
		name    string
		event   func(*broker, *member)
		records string
		err     error
	}{
		{name: "the timeout", event: func(*broker, *member) { pass(time.Second) }},
		{name: "a record", event: func(b *broker, _ *member) { b.produce(0, 1) }, records: "0:0-0x1"},
		{name: "the member's next fetch", event: func(_ *broker, m *member) { m.poll(0).wantWaiting() }},
		{name: "a disconnect", event: func(b *broker, m *member) { b.manager.Disconnect(m.conn) }},
		{name: "a shutdown", event: func(b *broker, _ *member) { b.shutDown() }},
		{name: "another leader", event: func(b *broker, _ *member) { b.elect(2, 1) }, err: replica.ErrNotLeader},
		{name: "a record after the authentication has expired", event: func(b *broker, m *member) {
			m.expired.Store(true)
			b.produce(0, 1)
		}},
		{name: "a record after the permission was revoked", event: func(b *broker, m *member) {
			m.denied.Store(true)
			b.produce(0, 1)
		}, err: errDenied},
	} {
		t.Run(tc.name, func(t *testing.T) {
			onBroker(t, func(_ *testing.T, b *broker) {
				m := b.member("a")
				c := m.poll(0, 1)
				pass(59 * time.Second)
				c.wantWaiting()
				tc.event(b, m)
				pass(0)
				if tc.err != nil {
					c.wantErrors(nil, tc.err)
				} else {
					c.wantRecords(tc.records)
				}
			})
		})
	}
}

func TestAnUnknownPartitionEndsTheWaitOnlyIfItIsAlone(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.member("a").poll(9).wantErrors(nil, replica.ErrUnknownPartition)

		c := b.member("b").poll(9, 0)
		c.wantWaiting()
		pass(time.Minute)
		c.wantErrors(nil, replica.ErrUnknownPartition)
	})
}

func TestAFetchWaitsForItsMinBytes(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		m, f := b.member("a"), limits()
		f.MinBytes, f.MaxWait = 1000, time.Second
		c := m.send(Request{Partitions: named(0, 1), Fetch: f})
		b.produce(0, 5)
		c.wantWaiting()
		b.produce(1, 5)
		c.wantRecords("0:0-4x1 1:0-4x1")

		b.produce(0, 1)
		c = m.send(Request{Fetch: f})
		c.wantWaiting()
		pass(time.Second)
		c.wantRecords("0:5-5x1")
	})
}

func TestAFetchWaitsForRoomUnderTheLockLimit(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.group["share.partition.max.record.locks"] = "100"
		b.produce(0, 100, 1)
		m := b.member("a")
		m.poll(0).wantRecords("0:0-99x1")
		c := b.member("b").poll(0)
		m.acknowledge(1, 99, delivery.Accept).wantRecords("")
		c.wantWaiting() // the limit counts from the oldest unsettled record
		m.acknowledge(0, 0, delivery.Accept).wantRecords("")
		c.wantRecords("0:100-100x1")
	})
}

func TestALeaderWithoutALeaseDeliversNothing(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.produce(0, 1)
		b.elect(1, 1)
		m := b.member("a")
		m.join(0)
		b.leaseLost.Store(true)
		m.fetch().wantRecords("")
		b.leaseLost.Store(false)
		m.fetch().wantRecords("0:0-0x1")
	})
}

func TestPartitionsBeyondTheMemoryLimitWait(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.budget.Limit = 12 << 10 // a share partition needs 8 KiB
		b.produce(1, 1)
		first, second := b.member("a"), b.member("b")
		first.join(0)
		c := second.poll(1)
		c.wantWaiting() // or the client would retry in a tight loop
		if problems := b.manager.Problems(); len(problems) != 1 || !problems[0].Warning {
			t.Errorf("got the problems %v, want one warning", problems)
		}
		pass(time.Minute)
		c.wantErrors(nil, ErrMemoryLimit)

		b.manager.Disconnect(first.conn)
		pass(0)
		second.poll(1).wantRecords("1:0-0x1")
	})
}
