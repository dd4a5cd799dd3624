package monitor

import (
	"cmp"
	"context"
	"time"

	"github.com/chronik-stream/chronik/internal/console/series"
	"github.com/chronik-stream/chronik/internal/ops"
	"github.com/chronik-stream/chronik/internal/ops/groups"
)

// Groups is a sample of the groups that the user may describe.
type Groups struct {
	Index[Group]
	Lag        series.Series // of all groups
	Incomplete bool          // a coordinator is unavailable
}

// Group is the summary of a group.
type Group struct {
	groups.Summary
	Members int
	Topics  []string
	Lag     int64 // -1 if unknown
	History series.Series
	Commits series.Series // of the sum of the committed offsets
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

func (s sampler) groups(ctx context.Context, previous *Groups) (*Groups, error) {
	all := &Groups{}
	client := groups.Client{Kafka: s.kafka, Admin: s.admin, AllowPartial: func(err error, what string) error {
		all.Incomplete = all.Incomplete || err != nil
		return ops.AllowPartial(err, what)
	}}
	listed, err := client.List(ctx, groups.Filter{})
	if err != nil {
		return nil, err
	}
	names := make([]string, len(listed))
	for i, g := range listed {
		names[i] = g.Name
	}
	described, err := client.Describe(ctx, names...)
	if err == nil {
		err = client.AddLag(ctx, described)
	}
	if err != nil && !ops.Denied(err) { // the permission to describe the cluster suffices only to list groups
		return nil, err
	}
	rows, now, total := make(map[string]*Group, len(listed)), time.Now(), int64(0)
	for i, summary := range listed {
		before := previous.Find(summary.Name)
		g := &Group{Summary: summary, Lag: -1, History: before.History, Commits: before.Commits}
		if err == nil && described[i].Err == nil {
			g.update(described[i], now)
			total += g.Lag
		}
		rows[g.Name] = g
	}
	all.Lag = previous.Lag.Add(now, float64(total))
	all.Index = newIndex(rows, map[string]func(a, b *Group) int{
		"state":   func(a, b *Group) int { return cmp.Compare(a.State, b.State) },
		"type":    func(a, b *Group) int { return cmp.Compare(a.Type, b.Type) },
		"members": func(a, b *Group) int { return cmp.Compare(b.Members, a.Members) },
		"lag":     func(a, b *Group) int { return cmp.Compare(b.Lag, a.Lag) },
	})
	return all, nil
}

func (g *Group) update(d groups.Description, now time.Time) {
	g.Members, g.Lag = len(d.Members), d.Lag
	var committed int64
	for _, p := range d.Partitions {
		if n := len(g.Topics); n == 0 || g.Topics[n-1] != p.Topic {
			g.Topics = append(g.Topics, p.Topic)
		}
		if p.Committed != nil {
			committed += *p.Committed
		}
	}
	g.History, g.Commits = g.History.Add(now, float64(d.Lag)), g.Commits.Add(now, float64(committed))
}
