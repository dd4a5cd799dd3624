package monitor

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/groups"
	"github.com/chronik-stream/chronik/internal/console/series"
)

// Groups is a sample of the groups that the user may describe.
type Groups struct {
	Index[Group]
	Lag        Sum           // of all groups
	History    series.Series // uses the last known lag of each group
	Incomplete bool          // a coordinator is unavailable
}

// Of returns the groups of a topic with their lag on it, the greatest first.
func (gs *Groups) Of(topic string) (rows []*Group) {
	for _, g := range gs.Select("", "") {
		if i := slices.Index(g.Topics, topic); i >= 0 {
			rows = append(rows, &Group{Summary: g.Summary, Members: g.Members, Lag: g.lags[i]})
		}
	}
	slices.SortStableFunc(rows, byLag)
	return rows
}

// Sum is a sum of which some terms may be unknown.
type Sum struct {
	Known   int64
	Partial bool
}

func (s Sum) plus(other Sum) Sum { return Sum{s.Known + other.Known, s.Partial || other.Partial} }

// LagOf adds up the lag of partitions.
func LagOf(partitions []groups.Partition) (sum Sum) {
	for _, p := range partitions {
		if p.Lag == nil {
			sum.Partial = true
		} else {
			sum.Known += *p.Lag
		}
	}
	return sum
}

// byLag puts the greatest lag first, and an unknown lag before none.
func byLag(a, b *Group) int {
	if a.Lag.Known != b.Lag.Known || a.Lag.Partial == b.Lag.Partial {
		return cmp.Compare(b.Lag.Known, a.Lag.Known)
	}
	if a.Lag.Partial {
		return -1
	}
	return 1
}

// Group is the summary of a group.
type Group struct {
	groups.Summary
	Members int // -1 if unknown
	Topics  []string
	Lag     Sum
	History series.Series
	Commits series.Series // of the sum of the committed offsets
	Due     series.Series // of the lag without the records that wait; only for a queue with a backoff or a delay

	lags []Sum // of Topics
}

// Trend returns the change of the lag per second.
func (g *Group) Trend() float64 { return g.History.Slope(rateWindow) }

// Rate returns the records consumed per second.
func (g *Group) Rate() float64 { return max(0, g.Commits.Slope(rateWindow)) }

// Stalled reports whether the group has had a lag for some time without committing.
func (g *Group) Stalled() bool {
	return g.History.Span() >= rateWindow && g.Commits.Slope(rateWindow) == 0 &&
		g.History.At(g.History[len(g.History)-1].At-rateWindow.Milliseconds()) > 0
}

// DueGrows reports whether the records that are due have grown steadily. The records in flight alone rise and fall.
func (g *Group) DueGrows() bool {
	const steps = 6
	if g.Due.Span() < 2*rateWindow {
		return false
	}
	step := 2 * rateWindow.Milliseconds() / steps
	for i := range int64(steps) {
		if at := g.Due[len(g.Due)-1].At - i*step; g.Due.At(at) <= g.Due.At(at-step) {
			return false
		}
	}
	return true
}

func (s sampler) groups(ctx context.Context, previous *Groups) (*Groups, error) {
	all := &Groups{}
	cl := groups.Client{Kafka: s.kafka, Admin: s.admin, AllowPartial: func(err error, what string) error {
		all.Incomplete = all.Incomplete || err != nil
		return client.AllowPartial(err, what)
	}}
	listed, err := cl.List(ctx, groups.Filter{})
	if err != nil {
		return nil, err
	}
	names := make([]string, len(listed))
	for i, g := range listed {
		names[i] = g.Name
	}
	described, err := cl.Describe(ctx, s.describable(ctx, names)...)
	if err == nil {
		err = cl.AddLag(ctx, described)
	}
	if err != nil && !client.Denied(err) { // the permission to describe the cluster suffices only to list groups
		return nil, err
	}
	details := make(map[string]groups.Description, len(described))
	for _, d := range described {
		details[d.Name] = d
	}
	rows, now, total := make(map[string]*Group, len(listed)), time.Now(), 0.0
	for _, summary := range listed {
		before := previous.Find(summary.Name)
		g := &Group{Summary: summary, Members: -1, Lag: Sum{Partial: true}, History: before.History, Commits: before.Commits, Due: before.Due}
		if d, ok := details[g.Name]; ok && err == nil && d.Err == nil {
			g.update(d, now)
		} else {
			g.Topics, g.lags = before.Topics, slices.Repeat([]Sum{g.Lag}, len(before.Topics))
		}
		all.Lag = all.Lag.plus(g.Lag)
		total += max(g.History.Last(), float64(g.Lag.Known))
		rows[g.Name] = g
	}
	all.Lag.Partial = all.Lag.Partial || all.Incomplete
	all.History = previous.History.Add(now, total)
	all.Index = newIndex(rows, map[string]func(a, b *Group) int{
		"state":   func(a, b *Group) int { return cmp.Compare(a.State, b.State) },
		"type":    func(a, b *Group) int { return cmp.Compare(a.Type, b.Type) },
		"members": func(a, b *Group) int { return cmp.Compare(b.Members, a.Members) },
		"lag":     byLag,
	})
	return all, nil
}

// describable omits the listed groups that the user may not describe. Without DESCRIBE on the cluster, none is listed.
func (s sampler) describable(ctx context.Context, names []string) []string {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if allowed, _ := client.MayDescribeCluster(ctx, s.kafka); !allowed {
		return names
	}
	return client.DescribableGroups(ctx, s.kafka, names)
}

func (g *Group) update(d groups.Description, now time.Time) {
	g.Members, g.Lag = len(d.Members), LagOf(d.Partitions)
	var committed int64
	for i, p := range d.Partitions {
		if n := len(g.Topics); n == 0 || g.Topics[n-1] != p.Topic {
			g.Topics, g.lags = append(g.Topics, p.Topic), append(g.lags, Sum{})
		}
		last := &g.lags[len(g.lags)-1]
		*last = last.plus(LagOf(d.Partitions[i : i+1]))
		if p.Committed != nil {
			committed += *p.Committed
		}
	}
	if !g.Lag.Partial { // a lower bound would look like progress
		g.History, g.Commits = g.History.Add(now, float64(d.Lag)), g.Commits.Add(now, float64(committed))
		if d.Waiting != nil {
			g.Due = g.Due.Add(now, float64(d.Lag-d.Waiting.Records))
		}
	}
}
