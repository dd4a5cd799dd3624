package coordinator

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// contestedLog is a memLog whose proofs of leadership the test decides.
type contestedLog struct {
	memLog
	leadership atomic.Int64
	verdicts   chan error
}

func (l *contestedLog) Leadership() Leadership { return Leadership(l.leadership.Load()) }

func (l *contestedLog) Commits() bool { return l.Leadership() != Isolated }

func (l *contestedLog) Confirm(ctx context.Context, _ int32) error {
	select {
	case err := <-l.verdicts:
		return err
	case <-ctx.Done():
		return ErrUnconfirmed
	}
}

type contest struct {
	*Runtime[*kv]
	transcript
	t   *testing.T
	log *contestedLog
}

func inContest(t *testing.T, test func(c *contest)) {
	synctest.Test(t, func(t *testing.T) {
		c := &contest{Runtime: run(t, Options[*kv]{}), t: t, log: &contestedLog{verdicts: make(chan error, 1)}}
		c.log.leadership.Store(int64(Leased))
		c.Load(0, 1, c.log)
		synctest.Wait()
		test(c)
	})
}

func (c *contest) want(replies string) {
	c.t.Helper()
	synctest.Wait()
	want(c.t, c.take(), replies)
}

func (c *contest) submit(res Result) {
	c.Submit(0, Event[*kv]{Run: func(*kv, Now) Result { return res }, Fail: res.Replies[0]})
}

func TestRepliesWithoutRecordsNeedALaterProof(t *testing.T) {
	inContest(t, func(c *contest) {
		c.Submit(0, set("k", "v", c.reply("write")))
		c.want("")
		c.Submit(0, get("k", c.read("first")))
		c.want("")
		c.log.commit(nil) // the followers may have acknowledged before the read arrived
		c.want("write: ok")
		c.Submit(0, get("k", c.read("second")))
		c.Submit(0, get("k", c.read("third")))
		c.want("")
		c.log.verdicts <- nil
		c.want("first: v ok")
		c.log.verdicts <- ErrUnconfirmed
		c.want("second:  not coordinator, third:  not coordinator")

		c.submit(Result{NoWait: true, Replies: []Reply{c.reply("covered")}})
		c.want("")
		c.submit(Result{NoWait: true, Replies: []Reply{c.reply("next")}})
		c.want("")
		c.Unload(0, 1)
		c.want("covered: not coordinator, next: not coordinator")
	})
}

func TestReadsOfCommittedStateNeedAProof(t *testing.T) {
	inContest(t, func(c *contest) {
		c.Submit(0, set("k", "v", func(error) {}))
		for verdict, wanted := range map[error]error{nil: ErrUncommitted, ErrUnconfirmed: ErrUnconfirmed} {
			got := make(chan error, 1)
			c.log.verdicts <- verdict
			c.submit(Result{Key: "k", Reads: true, Replies: []Reply{func(err error) { got <- err }}})
			if err := <-got; !errors.Is(err, wanted) {
				c.t.Errorf("the read got %v, want %v", err, wanted)
			}
		}
	})
}

func TestALeaseSufficesForHeartbeats(t *testing.T) {
	inContest(t, func(c *contest) {
		heartbeat := Result{Lease: true, Replies: []Reply{c.reply("heartbeat")}}
		c.submit(heartbeat)
		c.want("heartbeat: ok")
		c.log.leadership.Store(int64(Uncertain))
		c.log.verdicts <- ErrUnconfirmed
		c.submit(heartbeat)
		c.want("heartbeat: not coordinator")
	})
}

func TestAnIsolatedShardReleasesWaitingWrites(t *testing.T) {
	inContest(t, func(c *contest) {
		c.Submit(0, set("k", "v", c.reply("write")))
		c.want("")
		c.log.leadership.Store(int64(Isolated))
		time.Sleep(isolationCheck)
		c.want("write: not coordinator")
	})
}
