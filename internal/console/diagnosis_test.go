package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/console/monitor"
	"github.com/chronik-stream/chronik/internal/console/series"
	"github.com/chronik-stream/chronik/internal/ops/groups"
)

func TestLagIsExplained(t *testing.T) {
	minute := func(from, to float64) series.Series { return series.Series{{Value: from}, {At: 60_000, Value: to}} }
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
