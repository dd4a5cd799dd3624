package replica

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

func (b *bed) commit(recs ...*metadatav1.Record) {
	b.index++
	img, delta := b.img.Apply(b.index, recs)
	b.img = img
	b.m.OnImage(img, delta)
}

// followed makes a topic that broker 2 leads, with a replica here.
func (b *bed) followed(name string) *Partition {
	b.t.Helper()
	if !b.img.Replicates() {
		b.commit(metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelReplication))
	}
	id := metadata.ID{0: 9, 15: byte(len(name))}
	b.commit(metadata.TopicRecord(id, name), metadata.PartitionRecord(id, &metadata.Partition{
		Leader: 2, Replicas: []int32{2, 1}, ISR: []int32{2, 1}, Directories: make([]metadata.ID, 2), Durable: true,
	}))
	b.settle()
	return b.partition(name)
}

// lead has this broker lead a partition in a new leader epoch, as the only member of the ISR.
func (b *bed) lead(p *Partition) {
	b.change(p, func(part *metadata.Partition) {
		part.Leader, part.ISR = 1, []int32{1}
		part.LeaderEpoch++
	})
}

// change changes the state of a partition in the metadata.
func (b *bed) change(p *Partition, change func(*metadata.Partition)) {
	part := *b.img.Partition(p.TopicID, 0)
	change(&part)
	part.PartitionEpoch++
	b.commit(metadata.PartitionRecord(p.TopicID, &part))
}

// fetched is an answer of the leader of p, with batches of some records each.
func (b *bed) fetched(p *Partition, leader LeaderLog, batches ...int) Fetched {
	_, epoch := p.LeaderEpoch()
	f := Fetched{Partition: p, LeaderEpoch: epoch, FetchOffset: p.LocalLog().End(), Leader: leader}
	next := f.FetchOffset
	for _, records := range batches {
		batch := b.batch(make([]string, records)...)
		batch.SetBaseOffset(next)
		batch.SetLeaderEpoch(epoch)
		f.Batches = append(f.Batches, batch)
		next += int64(records)
	}
	return f
}

// take has a log follow its leader, and waits for the flush.
func (b *bed) take(f Fetched) {
	b.t.Helper()
	list := []Fetched{f}
	b.m.TakeFetched(list, func() {})
	b.must(list[0].Err)
	synctest.Wait()
}

func TestAFollowerWithoutSpaceFollowsTheLogStart(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.followed("t")
		b.take(b.fetched(p, LeaderLog{End: 5, Watermark: 2}, 2, 3))
		p.LocalLog().Directory().SetSpace(storage.SpaceForNone, syscall.ENOSPC)
		list := []Fetched{b.fetched(p, LeaderLog{Start: 4, End: 6, Watermark: 6}, 1)}
		b.m.TakeFetched(list, func() {})
		b.settle()
		if start, hw := p.LocalLog().Start(), p.HighWatermark(); !errors.Is(list[0].Err, syscall.ENOSPC) || start != 4 || hw != 5 {
			t.Errorf("%v; the log starts at %d, and its high watermark is %d", list[0].Err, start, hw)
		}
	})
}

// Logs that are cut wait for the disk. Meanwhile leaderships begin: of other partitions, and of the same.
func TestALeadershipBeginsWhileLogsAreCut(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		cut, other := b.followed("cut"), b.followed("other")
		b.take(b.fetched(cut, LeaderLog{End: 5, Watermark: 2}, 2, 3))
		stall := b.disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "cut-0/*.log", Stall: true})
		answers := []Fetched{b.fetched(cut, LeaderLog{End: 2, Diverges: true, EpochEnd: 2})}
		done := make(chan struct{})
		go func() {
			defer close(done)
			b.m.TakeFetched(answers, func() {})
		}()
		<-stall.First()
		b.lead(other)
		b.lead(cut)
		synctest.Wait()
		b.must(other.CheckLeader(-1))
		b.must(cut.CheckLeader(-1))
		stall.Heal()
		<-done
		b.must(answers[0].Err)
		synctest.Wait()
		if hw, end := cut.HighWatermark(), cut.LocalLog().End(); hw != 2 || end != 2 {
			t.Errorf("the log that was cut at 2 ends at %d, its watermark is %d", end, hw)
		}
		b.append(cut, "of the new leader")
		synctest.Wait()
		if hw := cut.HighWatermark(); hw != 3 {
			t.Errorf("the watermark is %d after an append", hw)
		}
	})
}

// What was fetched from a leader does not reach the log when this broker leads.
func TestLateAnswersOfALeader(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.followed("t")
		b.take(b.fetched(p, LeaderLog{End: 2, Watermark: 1}, 1, 1))
		late := []Fetched{b.fetched(p, LeaderLog{End: 3}, 1), b.fetched(p, LeaderLog{End: 1, Diverges: true, EpochEnd: 1})}
		b.lead(p)
		synctest.Wait()
		for i := range late {
			b.m.TakeFetched(late[i:i+1], func() {})
			if !errors.Is(late[i].Err, ErrNotFollower) || p.LocalLog().End() != 2 {
				t.Errorf("%v, the log ends at %d", late[i].Err, p.LocalLog().End())
			}
		}
	})
}

// The log start and the high watermark of a follower are its leader's, as far as its log has come. A log may begin inside a batch.
func TestAFollowerTakesItsLeadersBounds(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.followed("t")
		expect := func(start, end, hw int64) {
			t.Helper()
			at, _ := p.Position(0)
			if at.Start != start || at.End != end || p.HighWatermark() != hw || p.LocalLog().RetentionBound() != hw {
				t.Errorf("%+v, watermark %d, retention bound %d, want %d to %d and %d", at, p.HighWatermark(), p.LocalLog().RetentionBound(), start, end, hw)
			}
		}
		b.take(b.fetched(p, LeaderLog{End: 20, Watermark: 20}, 4, 4))
		expect(0, 8, 8)
		b.take(b.fetched(p, LeaderLog{Start: 6, End: 20, Watermark: 20}))
		expect(6, 8, 8)
		b.take(b.fetched(p, LeaderLog{Start: 12, End: 20, OutOfRange: true}))
		expect(12, 12, 12)
		f := b.fetched(p, LeaderLog{Start: 12, End: 20, Watermark: 13}, 4)
		f.Batches[0].SetBaseOffset(10)
		b.take(f)
		expect(12, 14, 13)
		b.take(b.fetched(p, LeaderLog{Start: 12, End: 13, Diverges: true, Epoch: -1, EpochEnd: 13})) // after an unclean election
		expect(12, 12, 12)
	})
}

// A follower's watermark is behind the leader's, so records above it may be committed. It keeps all that the leader has too.
func TestAFollowerCutsByEpochsAlone(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.followed("t")
		b.take(b.fetched(p, LeaderLog{End: 12, Watermark: 4}, 4, 4, 4))
		_, epoch := p.LeaderEpoch()
		b.change(p, func(part *metadata.Partition) { part.LeaderEpoch++ })
		b.settle()
		b.take(b.fetched(p, LeaderLog{End: 20, Diverges: true, Epoch: epoch, EpochEnd: 8}))
		if at, follows := p.Position(epoch + 1); !follows || at.End != 8 {
			t.Errorf("the log ends at %d, and parts from the leader's at 8; it follows: %v", at.End, follows)
		}
	})
}

// A leader's log that begins inside a batch has forgotten the epochs before it. What a follower has of that batch may be another history, so it begins anew.
func TestAFollowerBeginsAnewInsideABatch(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.followed("t")
		b.take(b.fetched(p, LeaderLog{End: 5}, 5))
		for _, want := range [][2]int64{{5, 5}, {5, 8}} {
			f := b.fetched(p, LeaderLog{Start: 5, End: 8}, 5)
			f.Batches[0].SetBaseOffset(3)
			b.take(f)
			if at, _ := p.Position(0); at.Start != want[0] || at.End != want[1] {
				t.Fatalf("the log goes from %d to %d, want %v", at.Start, at.End, want)
			}
		}
	})
}

// A follower tells the leader what it has flushed as soon as it has.
func TestAFollowerWaitsForItsFlush(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.followed("t")
		stall := b.disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "t-0/*.log", Stall: true})
		told := 0
		list := []Fetched{b.fetched(p, LeaderLog{End: 3}, 3)}
		if !b.m.TakeFetched(list, func() {
			told++
			if at, ok := p.Position(0); !ok || at.Flushed != 3 {
				t.Errorf("at the flush: %+v, %t", at, ok)
			}
		}) {
			t.Error("there is nothing to wait for")
		}
		synctest.Wait()
		if at, _ := p.Position(0); told > 0 || at.End != 3 || at.Flushed != 0 {
			t.Errorf("told %d times before the flush: %+v", told, at)
		}
		stall.Heal()
		synctest.Wait()
		if told != 1 {
			t.Errorf("told %d times", told)
		}
	})
}

// After a start a replicated partition has the high watermark that was stored, and none without the file. A partition with one replica has what it
// has flushed.
func TestTheWatermarkAfterAStart(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		b.topic("single")
		b.settle()
		b.append(b.partition("single"), "a", "b")
		p := b.followed("t")
		b.take(b.fetched(p, LeaderLog{End: 5, Watermark: 3}, 3, 2))
		for _, want := range []int64{3, 0} {
			b.stop()
			if want == 0 {
				b.must(b.fs.Remove("/data/replication-offset-checkpoint"))
			}
			b.start()
			if hw := b.partition("t").HighWatermark(); hw != want {
				t.Errorf("the watermark is %d, want %d", hw, want)
			}
			if hw := b.partition("single").HighWatermark(); hw != 2 {
				t.Errorf("that of the partition with one replica is %d", hw)
			}
		}
	})
}

// Retention deletes nothing above the high watermark of a follower, also right after a start, when no leader has told it yet.
func TestRetentionOfAFollower(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.followed("t")
		b.commit(metadata.ConfigRecord("t", map[string]string{"retention.ms": "1000", "segment.bytes": "1048576"}))
		synctest.Wait()
		f := b.fetched(p, LeaderLog{End: 4, Watermark: 2})
		for i := range 4 {
			r := record.NewBuilder()
			r.Add(1_600_000_000_000, nil, make([]byte, 800_000)) // of three years ago: a segment each
			batch, err := r.Build()
			b.must(err)
			batch.SetBaseOffset(int64(i))
			f.Batches = append(f.Batches, batch)
		}
		b.take(f)
		for range 2 {
			time.Sleep(6 * time.Minute) // log.retention.check.interval.ms is five
			if log := b.partition("t").LocalLog(); log.Start() != 2 || log.End() != 4 {
				t.Errorf("the log has %d to %d", log.Start(), log.End())
			}
			b.stop()
			b.start()
		}
	})
}

// While an answer is on its way, its leader can have lost the leadership, and have the records of another leader where it reads from (KAFKA-18723).
func TestRecordsOfALaterLeaderAreNotTaken(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.followed("t")
		b.take(b.fetched(p, LeaderLog{End: 5}, 5))
		log := p.LocalLog()
		for _, base := range []int64{5, 3} {
			later := b.fetched(p, LeaderLog{End: 7}, 1, 1)
			later.Batches[0].SetBaseOffset(base)
			later.Batches[0].SetLeaderEpoch(later.LeaderEpoch + 1)
			b.take(later)
			if log.Start() != 0 || log.End() != 5 {
				t.Errorf("a batch of a later epoch at %d: the log is %d to %d", base, log.Start(), log.End())
			}
		}
		below := []Fetched{b.fetched(p, LeaderLog{End: 7}, 1)} // not inside a batch in which the leader's log begins
		below[0].Batches[0].SetBaseOffset(3)
		if b.m.TakeFetched(below, func() {}); below[0].Err == nil || log.Start() != 0 || log.End() != 5 {
			t.Errorf("a batch below the end: %v, the log is %d to %d", below[0].Err, log.Start(), log.End())
		}
	})
}
