package replica

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
)

// If the disk refuses a new log, the log is made as soon as the disk takes it, after pauses that get longer.
func TestALogThatCouldNotBeMadeIsMadeLater(t *testing.T) {
	for _, rule := range []vfstest.Rule{
		{Ops: vfstest.OpMkdir, Path: "t-0", Err: syscall.ENOSPC},
		{Ops: vfstest.OpCreate, Path: "t-0/*", Err: syscall.EIO},
	} {
		inBed(t, func(t *testing.T, b *bed) {
			full := b.disk.Inject(rule)
			b.topic("t")
			b.topic("other")
			b.settle()
			p := b.partition("t")
			b.expectErr(p.CheckLeader(-1), storage.ErrStorage)
			if p.Opening() {
				t.Error("it says that waiting helps")
			}
			b.must(b.partition("other").CheckLeader(-1))
			w := &waiter{}
			if p.Tenure().Await(1, true, w) || len(w.got) != 1 || !errors.Is(w.got[0], syscall.ENOSPC) && !errors.Is(w.got[0], syscall.EIO) {
				t.Errorf("the waiter is told %v", w.got)
			}
			time.Sleep(10 * time.Minute)
			b.fence(1) // an image that concerns the partition is an attempt, too
			b.unfence(1)
			synctest.Wait()
			b.expectErr(p.CheckLeader(-1), storage.ErrStorage)
			if n := full.Fired(); n < 15 || n > 40 {
				t.Errorf("%d attempts in ten minutes", n)
			}
			full.Heal()
			time.Sleep(lastRetry)
			b.settle()
			b.must(p.CheckLeader(-1))
			target := b.append(p, "x")
			synctest.Wait()
			if !p.Tenure().Acknowledged(target, true) {
				t.Error("what is appended is not acknowledged")
			}
			if n := strings.Count(b.log.String(), "cannot create partition log"); n != 1 {
				t.Errorf("the reason is logged %d times:\n%s", n, b.log)
			}
			if len(b.reported) != 2 {
				t.Errorf("reported %v", b.reported)
			}
			if len(b.m.unopened) != 0 {
				t.Error("it is tried again although it is there")
			}
		})
	}
}

// After a topic is deleted there are no more attempts to make its log.
func TestALogThatCouldNotBeMadeIsForgotten(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		full := b.disk.Inject(vfstest.Rule{Ops: vfstest.OpMkdir, Path: "t-0", Err: syscall.ENOSPC})
		b.topic("t")
		b.settle()
		b.deleteTopic("t")
		b.settle()
		before := full.Fired()
		time.Sleep(time.Minute)
		synctest.Wait()
		if n := full.Fired() - before; n != 0 || len(b.m.unopened) != 0 {
			t.Errorf("%d attempts after the deletion", n)
		}
		full.Heal()
		b.topic("t")
		b.settle()
		b.must(b.partition("t").CheckLeader(-1))
	})
}

// After a restart all records are below the high watermark, so retention does not wait for an append.
func TestRetentionGoesOnAfterARestart(t *testing.T) {
	for _, restart := range []bool{false, true} {
		inBed(t, func(t *testing.T, b *bed) {
			b.topic("t", "retention.ms=1000")
			b.settle()
			r := record.NewBuilder()
			r.Add(1_600_000_000_000, nil, []byte("of three years ago"))
			batch, err := r.Build()
			b.must(err)
			a := []storage.Append{{Batch: batch}}
			var notify Notifications
			b.must(b.partition("t").AppendLeader(a, &notify))
			b.must(a[0].Err)
			notify.Send()
			synctest.Wait()
			if restart {
				b.stop()
				b.start()
			}
			time.Sleep(6 * time.Minute) // log.retention.check.interval.ms is five
			log, err := b.partition("t").leaderLog()
			b.must(err)
			if log.Start() != 1 || log.End() != 1 {
				t.Errorf("restarted: %t: the log has %d to %d", restart, log.Start(), log.End())
			}
		})
	}
}
