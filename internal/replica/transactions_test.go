package replica

import (
	"context"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

const testProducer = 7

var (
	commitMarker = Marker{ProducerID: testProducer, Commit: true}
	abortMarker  = Marker{ProducerID: testProducer}
)

func (b *bed) transactional(sequence int32) record.Batch {
	r := record.NewBuilder()
	r.ProducerID, r.ProducerEpoch, r.BaseSequence, r.Transactional = testProducer, 0, sequence, true
	r.Add(1_700_000_000_000, nil, []byte("v"))
	batch, err := r.Build()
	b.must(err)
	return batch
}

// transact appends a verified record to the producer's transaction.
func (b *bed) transact(p *Partition, sequence int32) {
	b.t.Helper()
	guard, err := p.Guard(testProducer, 0, sequence)
	b.must(err)
	var n Notifications
	a := []storage.Append{{Batch: b.transactional(sequence), Rules: producers.Rules{Guard: guard}}}
	b.must(p.AppendLeader(a, &n))
	b.must(a[0].Err)
	n.Send()
}

// mark starts to write a marker. The channel gets the result.
func mark(ctx context.Context, p *Partition, m Marker) <-chan error {
	result := make(chan error, 1)
	go func() {
		writes := []MarkerWrite{{Partition: p, Marker: m}}
		WriteMarkers(ctx, 1_700_000_000_000, writes)
		result <- writes[0].Err
	}()
	synctest.Wait()
	return result
}

// shared creates a topic with a replica here and one on broker 2.
func (b *bed) shared(leader int32, configs map[string]string) *Partition {
	b.t.Helper()
	id := metadata.ID{0: 8}
	b.commit(metadata.TopicRecord(id, "t"), metadata.ConfigRecord("t", configs), metadata.PartitionRecord(id, &metadata.Partition{
		Leader: leader, Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Directories: make([]metadata.ID, 2),
	}))
	b.settle()
	return b.partition("t")
}

// acknowledge reports the position of broker 2 to the leader.
func (b *bed) acknowledge(p *Partition, end, flushed int64) {
	b.t.Helper()
	synctest.Wait()
	var n Notifications
	_, epoch := p.LeaderEpoch()
	q := FollowerFetch{Broker: 2, BrokerEpoch: b.img.Broker(2).Epoch, LeaderEpoch: epoch, End: end, Flushed: flushed, LastEpoch: p.LocalLog().EpochAt(end - 1)}
	_, err := p.Fetched(&q, &n)
	b.must(err)
	n.Send()
	synctest.Wait()
}

// takeBatches has the follower append batches from its leader.
func (b *bed) takeBatches(p *Partition, watermark int64, batches ...record.Batch) {
	b.t.Helper()
	f := b.fetched(p, LeaderLog{Watermark: watermark})
	for i, batch := range batches {
		batch.SetBaseOffset(f.FetchOffset + int64(i))
		batch.SetLeaderEpoch(f.LeaderEpoch)
	}
	f.Batches, f.Leader.End = batches, f.FetchOffset+int64(len(batches))
	b.take(f)
}

// expectCommitted compares the result of a read_committed fetch from offset 0.
func (b *bed) expectCommitted(read func(ReadRequest) (ReadResult, error), want string) {
	b.t.Helper()
	r, err := read(ReadRequest{LeaderEpoch: -1, LastFetchedEpoch: -1, MaxBytes: 1 << 20, Committed: true})
	b.must(err)
	defer r.Records.Release()
	end := int64(0)
	if r.Records.Len > 0 {
		end = r.Records.Next
	}
	if got := fmt.Sprintf("hw=%d lso=%d read=%d aborted=%v", r.HighWatermark, r.LastStable, end, r.Aborted); got != want {
		b.t.Errorf("got %s, want %s", got, want)
	}
}

func TestLastStableWaitsUntilTheMarkerIsReplicated(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.shared(1, nil)
		b.append(p, "before")
		b.transact(p, 0)
		b.append(p, "after")
		b.acknowledge(p, 3, 3)
		b.expectCommitted(p.ReadLeader, "hw=3 lso=1 read=1 aborted=[]")

		written := mark(t.Context(), p, abortMarker)
		b.expectCommitted(p.ReadLeader, "hw=3 lso=1 read=1 aborted=[]")
		if len(written) > 0 {
			t.Fatalf("the marker was reported before the follower had it: %v", <-written)
		}
		b.acknowledge(p, 4, 4)
		b.must(<-written)
		b.expectCommitted(p.ReadLeader, "hw=4 lso=4 read=4 aborted=[{7 1}]")
	})
}

func TestAFollowerServesOnlyStableRecords(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.followed("t")
		b.takeBatches(p, 3, b.batch("before"), b.transactional(0), b.batch("after"), abortMarker.Append(1).Batch)
		b.expectCommitted(p.ReadReplica, "hw=3 lso=1 read=1 aborted=[]")
		b.takeBatches(p, 4)
		b.expectCommitted(p.ReadReplica, "hw=4 lso=4 read=4 aborted=[{7 1}]")
	})
}

// A deposed leader's marker can be truncated, and the new leader's marker can have the other outcome.
func TestATruncatedMarkerReopensItsTransaction(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.followed("t")
		b.takeBatches(p, 1, b.transactional(0), abortMarker.Append(1).Batch)
		b.take(b.fetched(p, LeaderLog{End: 3, Diverges: true, EpochEnd: 1}))
		b.takeBatches(p, 2, b.batch("other"))
		b.expectCommitted(p.ReadReplica, "hw=2 lso=0 read=0 aborted=[]")
		b.takeBatches(p, 3, commitMarker.Append(1).Batch)
		b.expectCommitted(p.ReadReplica, "hw=3 lso=3 read=3 aborted=[]")
	})
}

// The previous leader may have reported the offset after the marker.
func TestLatestStableDoesNotFallAfterAnElection(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.followed("t")
		b.takeBatches(p, 1, b.transactional(0), commitMarker.Append(1).Batch)
		b.change(p, func(part *metadata.Partition) { part.Leader, part.LeaderEpoch = 1, part.LeaderEpoch+1 })
		b.settle()
		_, err := p.LatestStable()
		b.expectErr(err, ErrOffsetNotAvailable)
		b.acknowledge(p, 2, 2)
		if got, err := p.LatestStable(); got != 2 || err != nil {
			t.Errorf("the last stable offset is %d, %v; want 2", got, err)
		}
	})
}

func TestAMarkerIsFlushedDespiteWriteCaching(t *testing.T) {
	caching := map[string]string{"write.caching": "true", "flush.ms": "3600000"}
	t.Run("leader", func(t *testing.T) {
		inBed(t, func(t *testing.T, b *bed) {
			p := b.shared(1, caching)
			b.transact(p, 0)
			b.acknowledge(p, 1, 0)
			b.expectCommitted(p.ReadLeader, "hw=1 lso=0 read=0 aborted=[]")

			stall := b.disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "t-0/*.log", Stall: true})
			written := mark(t.Context(), p, commitMarker)
			b.acknowledge(p, 2, 2)
			b.expectCommitted(p.ReadLeader, "hw=1 lso=0 read=0 aborted=[]")
			stall.Heal()
			synctest.Wait()
			b.expectCommitted(p.ReadLeader, "hw=2 lso=2 read=2 aborted=[]")
			b.must(<-written)

			b.transact(p, 1)
			written = mark(t.Context(), p, commitMarker)
			if b.acknowledge(p, 4, 2); len(written) > 0 {
				t.Fatalf("the marker was reported before the follower flushed it: %v", <-written)
			}
			b.acknowledge(p, 4, 4)
			b.must(<-written)
		})
	})
	t.Run("follower", func(t *testing.T) {
		inBed(t, func(t *testing.T, b *bed) {
			p := b.shared(2, caching)
			b.takeBatches(p, 0, b.transactional(0))
			before := p.LocalLog().Flushed()
			b.takeBatches(p, 0, commitMarker.Append(1).Batch)
			if after := p.LocalLog().Flushed(); before != 0 || after != 2 {
				t.Errorf("flushed to %d after the record and to %d after the marker, want 0 and 2", before, after)
			}
		})
	})
}

func TestWriteMarkersReportsEachPartition(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		b.topic("alone")
		waiting, followed, alone := b.shared(1, nil), b.followed("followed"), b.partition("alone")
		writes := []MarkerWrite{
			{Partition: alone, Marker: Marker{ProducerID: 1, CoordinatorEpoch: 2}},
			{Partition: waiting, Marker: abortMarker},
			{Partition: followed, Marker: abortMarker},
			{Partition: alone, Marker: Marker{ProducerID: 1, CoordinatorEpoch: 1}},
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		WriteMarkers(ctx, 1, writes)
		for i, want := range []error{nil, ErrTimedOut, ErrNotLeader, storage.ErrCoordinatorFenced} {
			b.expectErr(writes[i].Err, want)
		}

		written := mark(t.Context(), waiting, abortMarker)
		b.change(waiting, func(part *metadata.Partition) { part.Leader, part.LeaderEpoch = 2, part.LeaderEpoch+1 })
		b.expectErr(<-written, ErrNotLeader)
	})
}

// A repeated marker is not appended again, but must still wait for the first copy.
func TestARepeatedMarkerWaitsForTheFirst(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.shared(1, nil)
		b.transact(p, 0)
		bumped := Marker{ProducerID: testProducer, ProducerEpoch: 1, Version2: true}
		first := mark(t.Context(), p, bumped)
		second := mark(t.Context(), p, bumped)
		if b.acknowledge(p, 1, 1); len(first)+len(second) > 0 || p.LocalLog().End() != 2 {
			t.Fatalf("%d results before the marker was replicated; the log ends at %d", len(first)+len(second), p.LocalLog().End())
		}
		b.acknowledge(p, 2, 2)
		b.must(<-first)
		b.must(<-second)
	})
}

// Every transaction here has two records and a marker, so the last stable offset follows from the high watermark.
func TestAReadSeesOneMoment(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		b.topic("t")
		b.settle()
		p := b.partition("t")
		const transactions = 200
		done := make(chan struct{})
		go func() {
			defer close(done)
			for from := int64(0); from < 3*transactions; {
				r, err := p.ReadLeader(ReadRequest{Offset: from, LeaderEpoch: -1, LastFetchedEpoch: -1, MaxBytes: 1 << 20, Committed: true})
				r.Records.Release()
				if err != nil || r.LastStable != r.HighWatermark/3*3 || int64(len(r.Aborted)) != (r.LastStable-from)/3 {
					t.Errorf("from %d: high watermark %d, last stable offset %d, aborted %v, %v", from, r.HighWatermark, r.LastStable, r.Aborted, err)
					return
				}
				from = r.LastStable
				runtime.Gosched()
			}
		}()
		for i := range int32(transactions) {
			b.transact(p, 2*i)
			b.transact(p, 2*i+1)
			writes := []MarkerWrite{{Partition: p, Marker: abortMarker}}
			WriteMarkers(t.Context(), 1, writes)
			b.must(writes[0].Err)
		}
		<-done
	})
}
