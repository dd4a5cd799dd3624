package replica

import (
	"errors"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
)

// An append during which the leadership was lost returns an error, but its records are in the log. In the next leadership
// readers are notified of them when they are flushed.
func TestReadersAreNotifiedOfAppendsOfALostLeadership(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		b.topic("t")
		b.settle()
		p := b.partition("t")
		b.append(p, "first")
		synctest.Wait()
		r := &reader{}
		p.Subscribe(&Subscription{Reader: r})

		write := b.disk.Inject(vfstest.Rule{Ops: vfstest.OpWrite, Path: "t-0/*.log", Stall: true})
		b.disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "t-0/*.log", Delay: time.Second})
		refused := make(chan error)
		go func() {
			var notify Notifications
			err := p.AppendLeader([]storage.Append{{Batch: b.batch("second")}}, &notify)
			notify.Send()
			refused <- err
		}()
		<-write.First()
		b.fence(1)
		write.Heal()
		b.expectErr(<-refused, ErrNotLeader)
		b.unfence(1)
		synctest.Wait()
		r.mu.Lock()
		r.bytes = 0
		r.mu.Unlock()
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if p.HighWatermark() != 2 || r.bytes == 0 {
			t.Errorf("high watermark %d, and the reader was told of %d bytes", p.HighWatermark(), r.bytes)
		}
	})
}

// An append for one epoch must not happen in another, neither an older nor a newer one.
func TestAppendInAnotherEpoch(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		b.topic("t")
		b.settle()
		p := b.partition("t")
		b.append(p, "of the first epoch")
		_, before := p.LeaderEpoch()
		b.fence(1)
		b.unfence(1)
		b.settle()
		_, now := p.LeaderEpoch()
		for epoch, want := range map[int32]error{before: ErrFencedLeaderEpoch, now + 1: ErrUnknownLeaderEpoch, now: nil} {
			end := p.view.Load().log.End()
			var notify Notifications
			a := []storage.Append{{Batch: b.batch("x")}}
			b.expectErr(p.AppendInEpoch(epoch, a, &notify), want)
			notify.Send()
			if appended := p.view.Load().log.End() > end; appended != (want == nil) {
				t.Errorf("epoch %d in epoch %d: appended: %t", epoch, now, appended)
			}
		}
	})
}

// A log that was never reported has no directory in the metadata. The recovery points show that it had records.
func TestUnassignedAndMissingWithRecordsIsLost(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		b.report = func([]Created) error { return errors.New("no controller") }
		b.topic("t")
		synctest.Wait()
		b.append(b.partition("t"), "acknowledged")
		b.stop()
		b.must(b.fs.RemoveAll("/data/t-0"))
		b.report = nil
		b.start()
		b.expectErr(b.partition("t").CheckLeader(-1), storage.ErrStorage)
	})
}

// Another goroutine may have set the log of an earlier topic aside when the new one is opened.
func TestStraysAreSetAsideBesideTheReconciler(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		b.topic("t")
		b.settle()
		b.append(b.partition("t"), "of the first")
		b.held = true
		b.deleteTopic("t")
		b.topic("t")
		b.held = false
		log := b.dir.Log("t", 0)
		b.m.OnImage(b.img, metadata.Diff(metadata.Empty(), b.img))
		b.must(b.dir.Stray(log))
		b.must(b.m.SetStraysAside(b.img))
		b.settle()
		b.must(b.partition("t").CheckLeader(-1))
	})
}

// The disk may fail under a log that is being deleted. The partition stays deleted, so that requests look for the topic that
// has its name.
func TestADeletedPartitionDoesNotFail(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		b.topic("t")
		b.settle()
		p := b.partition("t")
		b.deleteTopic("t")
		p.fail(storage.ErrStorage)
		b.expectErr(p.CheckLeader(-1), ErrUnknownPartition)
		if !p.Deleted() {
			t.Error("it does not say that it is deleted")
		}
	})
}

// A request that finds a partition opening waits if Busy tells it to. So Busy must be true as soon as Opening is.
func TestWhatIsOpeningCanBeWaitedFor(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		b.topic("t")
		b.settle()
		p, m := b.partition("t"), b.m
		var wg sync.WaitGroup
		done := make(chan struct{})
		wg.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				_, epoch := p.LeaderEpoch()
				if !p.Opening() || m.Busy() {
					runtime.Gosched()
					continue
				}
				if _, still := p.LeaderEpoch(); p.Opening() && still == epoch {
					t.Errorf("the partition is being opened in epoch %d, and there is nothing to wait for", epoch)
					return
				}
			}
		})
		for range 3000 {
			b.fence(1)
			b.unfence(1)
			b.must(m.Wait(t.Context()))
		}
		close(done)
		wg.Wait()
		b.settle()
	})
}

// A replica has nearly caught up, so that writes wait for it, and then its broker dies. They go on at once.
func TestWritesDoNotWaitForAReplicaThatCannotJoin(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.followed("t")
		b.lead(p)
		b.settle()
		fetch := func(end int64) {
			t.Helper()
			_, epoch := p.LeaderEpoch()
			last := int32(-1)
			if end > 0 {
				last = epoch
			}
			_, err := p.Fetched(&FollowerFetch{Broker: 2, BrokerEpoch: b.img.Broker(2).Epoch, LeaderEpoch: epoch, End: end, Flushed: end, LastEpoch: last}, new(Notifications))
			b.must(err)
		}
		b.append(p, "a")
		synctest.Wait()
		fetch(0)
		b.append(p, "b")
		synctest.Wait()
		fetch(1)
		b.append(p, "c")
		synctest.Wait()
		if hw := p.HighWatermark(); hw != 2 {
			t.Fatalf("the watermark is %d: the test tests nothing", hw)
		}
		b.fence(2)
		synctest.Wait()
		if hw := p.HighWatermark(); hw != 3 {
			t.Errorf("the watermark is %d, want 3", hw)
		}
	})
}
