package coordinator

import (
	"fmt"
	"testing"
	"testing/synctest"
)

func setInTransaction(key, value string, reply Reply) Event[*kv] {
	rec := Record{Key: []byte(key), Value: []byte(value), Transaction: &Transaction{ProducerID: 1}}
	return Event[*kv]{
		Run:  func(*kv, Now) Result { return Result{Key: key, Records: []Record{rec}, Replies: []Reply{reply}} },
		Fail: reply,
	}
}

func withShard(t *testing.T, test func(t *testing.T, submit func(...Event[*kv]), log *memLog, tr *transcript)) {
	synctest.Test(t, func(t *testing.T) {
		log, r := &memLog{}, run(t, Options[*kv]{})
		r.Load(0, 1, log)
		synctest.Wait()
		test(t, func(events ...Event[*kv]) {
			for _, ev := range events {
				r.Submit(0, ev)
				synctest.Wait()
			}
		}, log, &transcript{})
	})
}

func TestTransactionalRecordsFormTheirOwnBatchesAndShareAFlush(t *testing.T) {
	withShard(t, func(t *testing.T, submit func(...Event[*kv]), log *memLog, tr *transcript) {
		submit(set("a", "1", tr.reply("a")), set("b", "1", tr.reply("b")), set("c", "1", tr.reply("c")),
			setInTransaction("d", "1", tr.reply("d")), setInTransaction("e", "1", tr.reply("e")), set("f", "1", tr.reply("f")))
		want(t, fmt.Sprint(log.sizes), "[1 2 1 1]")
		want(t, tr.take(), "")
		log.commit(nil)
		synctest.Wait()
		want(t, tr.take(), "a: ok, b: ok, c: ok, d: ok, e: ok")
		log.commit(nil)
		synctest.Wait()
		want(t, tr.take(), "f: ok")
	})
}

func TestRejectedRecordsAreNotApplied(t *testing.T) {
	for _, reason := range []error{ErrRejected, ErrUnavailable} {
		withShard(t, func(t *testing.T, submit func(...Event[*kv]), log *memLog, tr *transcript) {
			log.auto, log.fail = true, reason
			submit(setInTransaction("a", "zombie", tr.reply("set")), get("a", tr.read("get")))
			want(t, tr.take(), "set: "+errorName(reason)+", get:  ok")
			log.fail = nil
			submit(setInTransaction("a", "1", tr.reply("set")), get("a", tr.read("get")))
			want(t, tr.take(), "set: ok, get: 1 ok")
			if log.loads != 1 {
				t.Errorf("after %v the shard has loaded %d times", reason, log.loads)
			}
		})
	}
}

func TestAppendsCommitInLogOrder(t *testing.T) {
	withShard(t, func(t *testing.T, submit func(...Event[*kv]), log *memLog, tr *transcript) {
		submit(setInTransaction("a", "1", tr.reply("a")), setInTransaction("b", "1", tr.reply("b")))
		log.dones[1](nil) // callbacks run on different goroutines
		synctest.Wait()
		want(t, tr.take(), "")
		log.dones[0](nil)
		synctest.Wait()
		want(t, tr.take(), "a: ok, b: ok")
	})
}

func TestAppendsInFlightAreBounded(t *testing.T) {
	withShard(t, func(t *testing.T, submit func(...Event[*kv]), log *memLog, _ *transcript) {
		done := 0
		for range maxInFlight + 10 {
			submit(setInTransaction("a", "1", func(err error) {
				if err == nil {
					done++
				}
			}))
		}
		if len(log.sizes) != maxInFlight {
			t.Errorf("%d appends are in flight", len(log.sizes))
		}
		for range 2 {
			log.commit(nil)
			synctest.Wait()
		}
		if done != maxInFlight+10 {
			t.Errorf("%d writes have succeeded", done)
		}
	})
}
