package group

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

func TestPartitionMovesOnlyAfterItsRelease(t *testing.T) {
	r := newRig(t)
	a, b := r.consumer("a", "t").step().step(), r.consumer("b", "t").step()
	a.lossy = true
	r.live(19, a, b)
	r.want([]any{a, b, a.err}, "[{t4} {} <nil>]")
	r.reload(nil) // the rebalance timeout restarts
	r.live(19, a, b)
	r.want(b, "{}")
	r.live(2, b)
	r.want(b, "{t4}")
	r.wantErr(a.step().err, ErrUnknownMember)
	a.lossy = false
	r.live(4, a, b)
	r.want([]any{a, b}, "[{t2} {t2}]")
}

func TestLostResponsesDoNotFence(t *testing.T) {
	r := newRig(t)
	a := r.consumer("a", "t").step().step()
	a.lossy = true
	for i := range 3 {
		r.consumer(fmt.Sprint("b", i), "u").step()
		r.wantErr(a.step().err, nil)
	}
	a.lossy = false
	r.want(a.step().step().epoch, "5")

	// The response that revokes partitions has no new epoch.
	b := r.consumer("b", "t").step()
	a.lossy = true
	a.step().lossy = false
	r.live(3, a, b)
	r.want([]any{a, b}, "[{t2} {t2}]")
}

func TestSessionFollowsTheSettings(t *testing.T) {
	r := newRig(t)
	a := r.consumer("a", "t").step()
	r.now = r.now.Add(time.Hour) // the coordinator stalls
	r.live(44)
	r.view.settings["consumer.session.timeout.ms"] = "10000"
	r.wantErr(a.step().err, nil)
	r.live(9)
	r.want(r.status(), "consumer Stable")
	r.live(1)
	r.want(r.status(), "consumer Empty")
}

func TestHeartbeatsWhileTheLogStalls(t *testing.T) {
	r := newRig(t)
	a, b := r.consumer("a", "t").step().step(), r.consumer("b", "u").step().step()
	// The record of a's next epoch does not commit.
	for _, rec := range r.m.ConsumerHeartbeat(r.when(), a.request(), nil).Records {
		rec.Position = coordinator.Inherited + 1
		r.wantErr(r.m.Apply(rec), nil)
	}
	stalled := func(c *client) error {
		now := r.when()
		now.Stalled = true
		res := r.m.ConsumerHeartbeat(now, c.request(), c.accept)
		r.want(len(res.Records)+len(res.Then), "0")
		read(res)
		return c.err
	}
	r.wantErr(stalled(b), nil)
	r.wantErr(stalled(a), coordinator.ErrUnavailable)
	r.wantErr(stalled(r.consumer("c", "t")), coordinator.ErrUnavailable)
	r.want(listStalled(r.m).Groups, "[{g consumer consumer Reconciling}]")
	read(r.m.DescribeConsumer("g", func(_ ConsumerDescription, err error) { r.wantErr(err, coordinator.ErrUncommitted) }))

	r.m.Committed(coordinator.Inherited + 1)
	r.wantErr(stalled(a), nil)
	r.consumer("c", "t").step()
	r.wantErr(stalled(a), nil) // its new target has to wait
	r.want([]any{a, a.epoch}, "[{t4} 3]")
}

func TestSlowAssignment(t *testing.T) {
	r := newRig(t)
	a := r.consumer("a", "t").static("i").step()
	r.holdJobs = true
	b, c := r.consumer("b", "t").step(), r.consumer("c", "t").step()
	b.stop()
	a.stop()
	a = r.consumer("a2", "t").static("i").step()
	job := r.jobs[0]
	r.jobs = nil
	r.take(job(t.Context())(r.when()))
	g := r.m.consumerGroup("g")
	r.want([]any{g.Len(), len(g.Member("a2").Target[r.view.topics["t"].ID]), c.waiting}, "[2 2 false]")
	r.wantErr(b.err, ErrUnknownMember)

	d := r.consumer("d", "t").step()
	r.reload(coordinator.ErrNotCoordinator)
	r.wantErr(d.err, coordinator.ErrNotCoordinator)

	r.runJobs()
	for _, c := range []*client{c, d, r.consumer(a.id)} {
		c.stop()
	}
	r.take(r.m.Delete(r.when(), "g", func(err error) { r.wantErr(err, nil) }))
	r.want(len(r.jobs), "1")
	r.runJobs()
	r.want(r.m.Dump(), "")
}

func TestPatternsFollowTopicsAndACLs(t *testing.T) {
	r := newRig(t)
	r.view.setTopic("tt", 2)
	r.view.deny("b t")
	a, b := r.consumer("a").matching("t|v").step(), r.consumer("b").matching("t|v").step()
	expect := func(want string) {
		t.Helper()
		r.live(4, a, b)
		r.want([]any{a, b}, want)
	}
	expect("[{t4} {}]")
	r.reload(nil)
	r.view.setTopic("v", 2)
	expect("[{t4} {v2}]")
	r.view.setTopic("v", 0)
	r.view.setTopic("v", 2) // another topic
	expect("[{t4} {v2}]")
	r.view.deny("a t", "a v")
	r.want(a.step(), "{}") // before any job has run
	expect("[{} {t4 v2}]")
	a.stop()
	b.matching("").reported = false
	r.want([]any{b.step(), r.m.consumerGroup("g").matches}, "[{} map[]]")
}

func TestAssignorFollowsTheMembers(t *testing.T) {
	r := newRig(t)
	r.view.setTopic("v", 1)
	r.view.setTopic("w", 1)
	a, b := r.consumer("a", "v", "w"), r.consumer("b", "v", "w")
	r.live(5, a, b)
	r.want(len(a.owned), "1")
	req := b.request()
	req.Assignor = new("range")
	r.do(r.m.ConsumerHeartbeat(r.when(), req, b.accept))
	r.live(5, a, b)
	r.want([]any{a, b}, "[{v1 w1} {}]")
}

func TestCommitEpochsSurviveATakeover(t *testing.T) {
	r := newRig(t)
	a, b := r.consumer("a", "u").step().step(), r.consumer("b", "u").step()
	r.live(3, a, b)
	moved := b.owned[r.view.topics["u"].ID][0]
	b.stop()
	r.want([]any{a.step(), a.epoch}, "[{u2} 4]")
	r.reload(nil)
	r.wantErr(a.commit(2, "u", 1-moved), nil)
	r.wantErr(a.commit(2, "u", moved), ErrStaleEpoch) // b may have committed since
	r.wantErr(a.commit(4, "u", moved), nil)
	r.wantErr(a.commit(5, "u", moved), ErrStaleEpoch)
}

func TestOffsetsOfAConsumerGroupExpire(t *testing.T) {
	r := newRig(t)
	r.o.Retention, r.o.RetentionCheck = time.Minute, time.Second
	r.reload(nil)
	r.view.setTopic("v", 1)
	a := r.consumer("a", "t").matching("u").step()
	for _, topic := range []string{"t", "u", "v"} {
		r.wantErr(a.commit(a.epoch, topic, 0), nil)
	}
	r.live(100, a)
	r.want(len(r.m.latestOffsets("g")), "2")
	r.take(r.m.DeleteOffsets(r.when(), "g", []TopicPartition{{"u", 0}}, func(a CommitAnswer) { r.wantErr(a.Errs[0], ErrSubscribed) }))
	a.stop()
	r.reload(nil)
	r.live(59)
	r.want(len(r.m.latestOffsets("g")), "2")
	r.live(1)
	r.want(compactLog(r.log, len(r.log), false), "[]")
}

func TestJoinsBeyondALimitChangeNothing(t *testing.T) {
	for want, limit := range map[string]func(*rig){
		"group.consumer.max.size": func(r *rig) { r.view.settings["consumer.max.size"] = "1" },
		"its assignment":          func(r *rig) { r.view.setTopic("u", int32(r.o.MaxRecordBytes/4)) },
		"keys of its members":     func(r *rig) { r.m.o.MaxRecordBytes = 600 },
		"member memory":           func(r *rig) { r.o.Account.maxBytes = r.o.Account.bytes.Load() },
	} {
		for _, classic := range []bool{false, true} {
			r := newRig(t)
			a := r.consumer("a", "t")
			if classic {
				a = r.classic("t")
			}
			r.live(8, a)
			limit(r)
			records := len(r.log)
			if err := r.consumer("b", "u").step().err; err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error about %s", err, want)
			}
			r.live(2, a)
			r.want([]any{a, a.err, len(r.log) - records}, "[{t4} <nil> 0]")
		}
	}
}

func TestOversizedPatternFailsItsMember(t *testing.T) {
	r := newRig(t)
	r.o.MaxRecordBytes = 4000
	r.reload(nil)
	r.view.setTopic("wide", 1000)
	a, b := r.consumer("a").matching("t").step(), r.consumer("b").matching("w.*").step()
	r.reload(nil)
	r.live(1, a, b)
	r.wantErr(b.err, ErrGroupLimit)
	c := r.consumer("c", "t")
	r.live(15, a, c)
	r.want([]any{a, c, r.status()}, "[{t2} {t2} consumer Stable]")
}

func TestInventedMembersStayWithinTheMemoryBound(t *testing.T) {
	const bound = 4 << 20
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // the pools of package regexp survive one collection
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	for name, invent := range map[string]func(req *ConsumerRequest){
		"members": func(req *ConsumerRequest) { req.Group = "g" },
		"groups":  func(*ConsumerRequest) {},
		"long ids": func(req *ConsumerRequest) {
			req.Group += strings.Repeat("g", 8000)
			req.MemberID += strings.Repeat("m", 8000)
		},
		"long group": func(req *ConsumerRequest) { req.Group = req.Group[len(req.Group)-1:] + strings.Repeat("g", 1000) },
		"partitions": func(req *ConsumerRequest) { req.Topics = []string{"wide"} },
		"patterns":   func(req *ConsumerRequest) { req.Pattern = new(".*|" + strings.Repeat("x", 4000)) },
		"names": func(req *ConsumerRequest) {
			for i := range 1000 {
				req.Topics = append(req.Topics, fmt.Sprint(i))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.o.Account.maxBytes, r.view.settings["consumer.assignment.interval.ms"] = bound, "1000"
			r.view.setTopic("wide", 1000)
			before := heap()
			var err error
			for i := 0; err == nil; i++ {
				req := r.consumer(fmt.Sprint("m", i), "t").request()
				req.Group = fmt.Sprint("g", i)
				invent(&req)
				r.do(r.m.ConsumerHeartbeat(r.when(), req, func(a ConsumerAnswer) { err = a.Err }))
				r.log = nil
			}
			r.wantErr(err, ErrNoRoom)
			if used := heap() - before; used > bound*5/4 {
				t.Errorf("%d bytes are in use, and the bound is %d", used, bound)
			}
		})
	}
}

func TestAbandonedGroupCostsLessThanItsOffsets(t *testing.T) {
	r := newRig(t)
	a := r.consumer("a").matching("t").step()
	r.wantErr(a.commit(a.epoch, "t", 0), nil)
	a.stop()
	r.want(r.o.Account.bytes.Load() < r.o.Account.offsets.Load(), "true")
}

// A log that has lost records still loads, and its group recovers.
func TestLoadingRepairsAGroup(t *testing.T) {
	begin := func() (r *rig, a, b *client) {
		r = newRig(t)
		a, b = r.consumer("a", "t"), r.consumer("b").matching("t")
		r.live(5, a, b)
		r.log = compactLog(r.log, len(r.log), false)
		return r, a, b
	}
	recovers := func(r *rig, a, b *client) {
		t.Helper()
		r.reload(nil)
		r.want(r.m.consumerGroup("g").Inconsistent(func(consumer.TopicID) bool { return true }), "[]")
		r.live(10, a, b)
		r.want([]any{a, b, r.status(), r.m.groups["g"].saved, errors.Join(a.err, b.err)}, "[{t2} {t2} consumer Stable [] <nil>]")
	}
	r, a, b := begin()
	for lost := range r.log {
		r, a, b := begin()
		r.log = slices.Delete(r.log, lost, lost+1)
		recovers(r, a, b)
	}
	g := r.m.consumerGroup("g")
	r.log = append(r.log, g.currentRecord("b", g.Member("a").Current))
	recovers(r, a, b)
	r.want(membership.Equal(a.owned, b.owned), "false")
	r.log = slices.Insert(r.log, 0, groupRecord("g", Metadata{Members: []MetadataMember{{ID: "old"}}}))
	recovers(r, a, b)
}
