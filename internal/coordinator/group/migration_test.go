package group

import (
	"fmt"
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

func TestUpgradeIsOneBatch(t *testing.T) {
	r := newRig(t)
	r.live(8, r.classic("t"))
	b := r.consumer("b", "t")
	res := r.m.ConsumerHeartbeat(r.when(), b.request(), b.accept)
	var keys []string
	for _, rec := range res.Records {
		keys = append(keys, fmt.Sprint(rec.Key[1], ":", rec.Value != nil))
	}
	r.want(keys, "[2:false 5:true 7:true 8:true 3:true 6:true]")

	r.take(coordinator.Result{Records: res.Records}) // the coordinator dies before it writes the newcomer
	r.reload(nil)
	r.want(r.status(), "classic PreparingRebalance")
}

func TestUpgradeAnswersWaitingRequests(t *testing.T) {
	for _, state := range []string{"PreparingRebalance", "CompletingRebalance"} {
		r := newRig(t)
		a, b, pending := r.classic("t"), r.classic("t"), r.classic("t")
		a.cooperative = true
		r.live(8, a)
		b.step().step()
		if state == "CompletingRebalance" {
			a.step().step()
			b.step()
		}
		pending.step()
		r.want([]any{r.status(), b.waiting}, "[classic "+state+" true]")
		c := r.consumer("c", "t").step()
		r.want([]any{b.waiting, pending.step().err}, "[false <nil>]")
		r.live(3, b, c, pending)
		r.want([]any{a, b, c, pending}, "[{t4} {} {} {}]") // a has not released anything
		ids := fmt.Sprint([]string{a.id, b.id})
		r.live(100, a, b, c, pending)
		r.want([]any{a, b, c, pending}, "[{t1} {t1} {t1} {t1}]")
		r.want([]string{a.id, b.id}, ids)
	}
}

func TestClassicMemberTimesOutInAConsumerGroup(t *testing.T) {
	for _, heartbeats := range []bool{false, true} {
		r := newRig(t)
		a := r.classic("t")
		r.live(8, a)
		b := r.consumer("b", "t").step()
		for range 46 {
			if r.live(1, b); heartbeats {
				a.heartbeat() // and it never rejoins
			}
		}
		r.want(b, "{t4}")
	}
}

func TestStaticMemberChangesItsProtocol(t *testing.T) {
	for _, test := range []struct {
		name     string
		from, to func(r *rig) *client
		want     string
	}{
		{"upgrade", func(r *rig) *client { return r.classic("t") }, func(r *rig) *client { return r.consumer("a", "t") }, "[{t4} consumer Stable false]"},
		{"upgrade to other topics", func(r *rig) *client { return r.classic("t") }, func(r *rig) *client { return r.consumer("a").matching("u") }, "[{u2} consumer Stable true]"},
		{"downgrade", func(r *rig) *client { return r.consumer("a", "t") }, func(r *rig) *client { return r.classic("t") }, "[{t4} classic Stable false]"},
		{"downgrade to other topics", func(r *rig) *client { return r.consumer("a", "t") }, func(r *rig) *client { return r.classic("u") }, "[{u2} classic Stable true]"},
		{"downgrade without the pattern", func(r *rig) *client { return r.consumer("a", "t").matching("u") }, func(r *rig) *client { return r.classic("t") }, "[{t4} classic Stable true]"},
		{"restart without the pattern", func(r *rig) *client { return r.consumer("a").matching("u") }, func(r *rig) *client { return r.consumer("b", "t") }, "[{t4} consumer Stable true]"},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := newRig(t)
			old, next := test.from(r).static("i"), test.to(r).static("i")
			r.live(8, old)
			r.wantErr(old.commit(old.epoch, "t", 0), nil)
			old.stop()
			next.step()
			r.reload(nil) // a rebalance that is due must be in the log
			r.live(8, next)
			r.want([]any{next, r.status(), next.epoch > old.epoch}, test.want)
			r.want(len(r.m.latestOffsets("g")), "1")
		})
	}
}

func TestDowngradeKeepsEveryGenerationValid(t *testing.T) {
	r := newRig(t)
	a, b := r.classic("t"), r.classic("t")
	r.live(12, a, b)
	c := r.consumer("c", "t").step()
	r.live(3, a)
	c.stop()
	r.wantErr(a.commit(a.epoch, "t", 0), nil)
	r.wantErr(b.commit(b.epoch, "t", 1), nil)
	r.live(8, a, b)
	r.want([]any{a, b, r.status()}, "[{t2} {t2} classic Stable]")
}

func TestMigrationPolicy(t *testing.T) {
	for policy, want := range map[string]string{
		"bidirectional": "[true classic Stable]", "upgrade": "[true consumer Stable]",
		"downgrade": "[false classic Stable]", "disabled": "[false consumer Stable]",
	} {
		r := newRig(t)
		r.view.settings["consumer.migration.policy"] = policy
		a, b := r.classic("t"), r.consumer("b", "t")
		r.live(8, a)
		upgraded := b.step().err == nil
		a.stop()
		r.wantErr(b.step().err, nil) // an empty group always converts
		a = r.classic("t")
		r.live(8, a, b)
		b.stop()
		r.live(8, a)
		r.want([]any{upgraded, r.status()}, want)
		a.stop()
		r.live(8, r.classic("t"))
		r.want(r.status(), "classic Stable")
	}
}

func TestGroupsThatAreNotUpgraded(t *testing.T) {
	for _, join := range []string{"join type=connect protocols=p:@t", "join protocols=stream:@t", "join protocols=range:x"} {
		r := newRig(t)
		r.run(join + " instance=i")
		r.wantErr(r.consumer("b", "t").step().err, ErrGroupNotFound)
		r.want([]any{r.status(), r.out, len(r.log)}, "[classic PreparingRebalance [] 0]")
	}
}
