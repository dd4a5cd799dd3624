package replica

import (
	"testing"
	"testing/synctest"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// pause pauses a replica as the end of a move does. resume lets it lead again, some leader epochs later.
func (b *bed) pause(p *Partition) (resume func(epochs int32)) {
	b.m.dirs.SetAwaited(nil) // only a node with several directories has moves
	paused := p.pause(p.LocalLog())
	if paused == nil {
		b.t.Fatal("the replica is not movable")
	}
	return func(epochs int32) {
		b.change(p, func(part *metadata.Partition) { part.LeaderEpoch += epochs })
		b.must(b.m.onRun(b.t.Context(), func() { b.m.resume(p, paused) }))
		b.settle()
	}
}

// A producer without idempotence would repeat records that are in the log.
func TestAnAppendThatOverlapsAPauseSucceeds(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		b.topic("t")
		b.settle()
		p := b.partition("t")
		tenure, before := p.Tenure(), p.view.Load()
		resume := b.pause(p)
		var n Notifications
		b.must(p.append(before, AnyEpoch, []storage.Append{{Batch: b.batch("a")}}, &n))
		n.Send()
		resume(1)
		if !tenure.Acknowledged(1, true) {
			t.Error("the record is not acknowledged")
		}
	})
}

func TestAMoveKeepsTheLatestOffsetAvailable(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.shared(1, nil)
		b.append(p, "committed", "not committed")
		b.acknowledge(p, 1, 1)
		b.settle()
		for range 2 {
			b.pause(p)(1)
			if got, err := p.Latest(); got != 1 || err != nil {
				t.Fatalf("the latest offset is %d, %v; want 1", got, err)
			}
			_, err := p.Committed(AnyEpoch)
			b.must(err)
		}
		for _, epochs := range []int32{2, 1} { // another broker may have led in the skipped epoch
			b.pause(p)(epochs)
			_, err := p.Latest()
			b.expectErr(err, ErrOffsetNotAvailable)
		}
	})
}

func TestAWriteWithoutIdempotenceWaitsForAPause(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		b.topic("t")
		b.settle()
		p, done := b.partition("t"), make(chan error, 1)
		write := func() {
			var n Notifications
			defer n.Send()
			done <- p.AppendAcrossMove(t.Context(), []storage.Append{{Batch: b.batch("a")}}, &n)
		}
		resume := b.pause(p)
		go write()
		synctest.Wait()
		resume(1)
		b.must(<-done)

		resume = b.pause(p) // this one outlasts maxPauseWait
		write()
		b.expectErr(<-done, ErrNotLeader)
		resume(1)
		if end := p.LocalLog().End(); end != 1 {
			t.Errorf("the log ends at %d, want 1", end)
		}
	})
}

func TestTheMoveOfAFollowerKeepsTheLatestOffsetAvailable(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.shared(1, nil)
		b.append(p, "committed", "not committed")
		b.acknowledge(p, 1, 1)
		b.settle()
		moveFollower := func() {
			b.change(p, func(part *metadata.Partition) { part.LeaderEpoch++ })
			b.settle()
		}
		moveFollower()
		resume := b.pause(p)
		moveFollower() // during the leader's own move
		resume(1)
		if got, err := p.Latest(); got != 1 || err != nil {
			t.Errorf("the latest offset is %d, %v; want 1", got, err)
		}
	})
}

func TestSeveralLeaderEpochsInOneImage(t *testing.T) {
	for between, stayed := range map[int32]bool{1: true, 2: false} {
		inBed(t, func(t *testing.T, b *bed) {
			p := b.shared(1, nil)
			b.append(p, "committed", "not committed")
			b.acknowledge(p, 1, 1)
			b.settle()
			_, first := p.LeaderEpoch()
			merged := new(metadata.Delta)
			for _, leader := range []int32{1, between, 1, 1} {
				part := *b.img.Partition(p.TopicID, 0)
				part.Leader, part.LeaderEpoch, part.PartitionEpoch = leader, part.LeaderEpoch+1, part.PartitionEpoch+1
				b.index++
				img, delta := b.img.Apply(b.index, []*metadatav1.Record{metadata.PartitionRecord(p.TopicID, &part)})
				b.img = img
				merged.Merge(delta)
			}
			b.m.OnImage(b.img, merged)
			b.settle()
			_, err := p.Latest()
			if _, led := p.LedSince(first); led != stayed || (err == nil) != stayed {
				t.Errorf("with leader %d in between, LedSince returns %t, and Latest %v", between, led, err)
			}
		})
	}
}
