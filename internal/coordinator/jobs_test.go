package coordinator

import (
	"context"
	"testing"
	"testing/synctest"
)

// setInJob returns an event whose job sets a key once finish is closed.
func setInJob(key string, finish <-chan struct{}, reply Reply) Event[*kv] {
	job := func(ctx context.Context) Step {
		select {
		case <-finish:
		case <-ctx.Done():
		}
		return func(now Now) Result { return set(key, "1", reply).Run(nil, now) }
	}
	return Event[*kv]{Fail: reply, Run: func(*kv, Now) Result { return Result{Jobs: []Job{job}} }}
}

func TestJobsRunBesideEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr, finish := &transcript{}, make(chan struct{})
		r := run(t, Options[*kv]{})
		r.Load(0, 1, &memLog{auto: true})
		synctest.Wait()
		for range maxRunningJobs + 1 {
			r.Submit(0, setInJob("a", finish, tr.reply("job")))
		}
		r.Submit(0, get("a", tr.read("get")))
		synctest.Wait()
		want(t, tr.take(), "get:  ok")
		close(finish)
		synctest.Wait()
		r.Submit(0, get("a", tr.read("get")))
		synctest.Wait()
		want(t, tr.take(), "job: ok, job: ok, job: ok, get: 1 ok")
	})
}

func TestJobResultIsDroppedAfterAReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, tr, finish := &memLog{}, &transcript{}, make(chan struct{})
		r := run(t, Options[*kv]{})
		r.Load(0, 1, log)
		synctest.Wait()
		r.Submit(0, setInJob("a", finish, tr.reply("job")))
		r.Submit(0, set("b", "1", tr.reply("set")))
		synctest.Wait()
		log.commit(ErrTimedOut)
		synctest.Wait()
		if err := r.Await(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
		close(finish)
		synctest.Wait()
		r.Submit(0, get("a", tr.read("get")))
		synctest.Wait()
		want(t, tr.take(), "set: timed out, get:  ok")
	})
}

func TestStepsSeeEarlierRecordsAndWaitForThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, tr := &memLog{}, &transcript{}
		r := run(t, Options[*kv]{})
		r.Load(0, 1, log)
		synctest.Wait()
		r.Submit(0, Event[*kv]{Fail: tr.reply("event"), Run: func(m *kv, now Now) Result {
			res := set("a", "1", tr.reply("set")).Run(m, now)
			res.Then = []Step{func(now Now) Result { return get("a", tr.read("get")).Run(m, now) }}
			return res
		}})
		synctest.Wait()
		want(t, tr.take(), "")
		log.commit(nil)
		synctest.Wait()
		want(t, tr.take(), "set: ok, get: 1 ok")
	})
}

func TestCallsDoNotDelayJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr, finished := &transcript{}, make(chan struct{})
		close(finished)
		r := run(t, Options[*kv]{})
		r.Load(0, 1, &memLog{auto: true})
		synctest.Wait()
		hang := func(ctx context.Context) Step { <-ctx.Done(); return nil }
		for range maxRunningJobs {
			r.Submit(0, Event[*kv]{Fail: tr.reply("call"), Run: func(*kv, Now) Result { return Result{Calls: []Job{hang}} }})
		}
		synctest.Wait()
		r.Submit(0, setInJob("a", finished, tr.reply("job")))
		synctest.Wait()
		want(t, tr.take(), "job: ok")
	})
}
