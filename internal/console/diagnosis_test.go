package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/groups"
	"github.com/chronik-stream/chronik/internal/console/monitor"
	"github.com/chronik-stream/chronik/internal/console/series"
)

func minute(from, to float64) series.Series {
	return series.Series{{Value: from}, {At: 60_000, Value: to}}
}

func TestLagIsExplained(t *testing.T) {
	for _, c := range []struct {
		members             int
		state               string
		lags                [2]int64
		lagBefore, consumed float64
		want                string
	}{
		{1, "Stable", [2]int64{0, 0}, 0, 0, "consumed every record"},
		{0, "Empty", [2]int64{50, 50}, 100, 0, "no consumer is running"},
		{0, "Empty", [2]int64{50, 50}, 150, 50, "needs about 2 min"},
		{2, "Reconciling", [2]int64{50, 50}, 100, 0, "rebalancing"},
		{2, "Stable", [2]int64{50, 50}, 100, 0, "stopped committing"},
		{2, "Stable", [2]int64{5, 95}, 10, 50, "orders-1 holds 95%"},
		{1, "Stable", [2]int64{50, 50}, 10, 50, "1 member for 2 partitions"},
	} {
		d := groups.Description{Summary: groups.Summary{State: c.state}, Members: make([]groups.Member, c.members), Lag: c.lags[0] + c.lags[1]}
		for p, lag := range c.lags {
			d.Partitions = append(d.Partitions, groups.Partition{Topic: "orders", Partition: int32(p), Lag: &lag, MemberID: "m"})
		}
		got := judgeGroup(d, &monitor.Group{History: minute(c.lagBefore, float64(d.Lag)), Commits: minute(0, c.consumed)})
		if !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("got %v, want %q", got, c.want)
		}
	}
}

func TestShareLagIsExplained(t *testing.T) {
	for want, c := range map[string]struct {
		start    *int64
		consumed float64
		waiting  *groups.Waiting
	}{
		"no start offset":                      {nil, 0, nil},
		"dead-letter topic may be unavailable": {new(int64(0)), 0, nil},
		"may outnumber the partitions":         {new(int64(50)), 50, nil},
		"every record that is due":             {new(int64(0)), 0, &groups.Waiting{Records: 100}},
		"30 records due or in flight":          {new(int64(0)), 0, &groups.Waiting{Records: 70}},
		"delivers only retries":                {new(int64(0)), 0, &groups.Waiting{Records: 70, Full: true}},
	} {
		d := groups.Description{Summary: groups.Summary{State: "Stable", Type: groups.Share}, Members: make([]groups.Member, 2), Lag: 100}
		d.Waiting = c.waiting
		d.Partitions = []groups.Partition{{Committed: c.start, Lag: &d.Lag}}
		if got := judgeGroup(d, &monitor.Group{History: minute(10, 100), Commits: minute(0, c.consumed)}); !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("got %v, want %q", got, want)
		}
	}
}

func TestWaitingRecordsHideNoBacklog(t *testing.T) {
	d := groups.Description{Summary: groups.Summary{State: "Stable", Type: groups.Share}, Members: make([]groups.Member, 2), Lag: 100}
	d.Waiting, d.Partitions = &groups.Waiting{Records: 70}, []groups.Partition{{Committed: new(int64(0)), Lag: &d.Lag}}
	for tone, due := range map[string]series.Series{
		"warn": minute(5, 30),
		"info": {{Value: 5}, {At: 20_000, Value: 40}, {At: 40_000, Value: 10}, {At: 60_000, Value: 30}},
	} {
		if got := judgeGroup(d, &monitor.Group{History: minute(10, 100), Commits: minute(0, 0), Due: due}); got.Tone != tone {
			t.Errorf("got %v for %v, want the tone %q", got, due, tone)
		}
	}
}

func TestAGroupWithoutCommitsIsNotAlwaysStuck(t *testing.T) {
	one := new(int64(1))
	for _, c := range []struct {
		partition groups.Partition
		age       float64
		want      string
	}{
		{groups.Partition{Lag: one, Condition: groups.NoRecords}, 0, "good The group has consumed"},
		{groups.Partition{Lag: one}, 2, "good The group keeps up"},
		{groups.Partition{Lag: one}, 0.001, "bad"},
		{groups.Partition{Lag: one}, 60, "bad"},
		{groups.Partition{Lag: one, Condition: groups.OpenTransaction}, 60, "warn The group has reached an open"},
		{groups.Partition{Lag: one, Committed: new(int64(0)), Start: one, Condition: groups.BeforeStart}, 0, "warn Some committed"},
		{groups.Partition{Committed: new(int64(2)), End: one, Condition: groups.PastEnd}, 0, "warn Some committed"},
		{groups.Partition{}, 0, "warn The lag of some partitions is unknown"},
	} {
		d := groups.Description{Summary: groups.Summary{State: "Stable"}, Members: make([]groups.Member, 1), Lag: lagOf(c.partition), LagSeconds: &c.age}
		d.Partitions = []groups.Partition{c.partition}
		if got := judgeGroup(d, &monitor.Group{History: minute(1, 1), Commits: minute(5, 5)}); !strings.HasPrefix(got.Tone+" "+got.Sentence, c.want) {
			t.Errorf("got %v, want %q", got, c.want)
		}
	}
}
