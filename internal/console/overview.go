package console

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/console/monitor"
)

// optionalPatience bounds the wait for a sample that a page can do without.
const optionalPatience = time.Second

// optional returns nil if a sample has failed or is late.
func optional[T any](r *request, p *monitor.Poller[T]) *T {
	ctx, cancel := context.WithTimeout(r.ctx, optionalPatience)
	defer cancel()
	sample, _ := p.Get(ctx)
	return sample
}

// verdict is a state in one sentence, with its causes and remedies.
type verdict struct {
	Tone     string // good, warn, bad or info
	Sentence string
	Details  []string
}

type overviewPage struct {
	*monitor.Cluster
	Verdict    verdict
	FirstMoves []health.Move
	Topics     *monitor.Topics
	Groups     *monitor.Groups
	Busiest    []*monitor.Topic
	Lag        monitor.Sum
	Lagging    []*monitor.Group
}

// Up counts the nodes that are running.
func (p overviewPage) Up() (n int) {
	for _, node := range p.Nodes {
		if !isDown(node.Node) {
			n++
		}
	}
	return n
}

func isDown(n health.Node) bool { return n.Fenced || n.Unreached != "" }

func (r *request) overview() (any, error) {
	const top = 5
	cluster, err := r.monitor.Cluster.Get(r.ctx)
	if err != nil {
		return nil, err
	}
	p := overviewPage{Cluster: cluster, Verdict: judgeCluster(cluster.Status), FirstMoves: head(cluster.Moves, 2*top)}
	if p.Topics = optional(r, r.monitor.Topics); p.Topics != nil {
		p.Busiest = head(slices.DeleteFunc(p.Topics.Select("", "rate"), isInternal), top)
	}
	if p.Groups = optional(r, r.monitor.Groups); p.Groups != nil {
		p.Lag = p.Groups.Lag
		p.Lag.Partial = p.Lag.Partial || r.lacksCoordinators("__consumer_offsets")
		p.Lagging = head(p.Groups.Select("", "lag"), top)
	}
	return p, nil
}

func judgeCluster(s *health.Status) verdict {
	if s == nil {
		return verdict{"info", "You see the topics and groups that your ACLs allow.", []string{"health and sizes require the permission to describe the cluster"}}
	}
	var down []int32
	for _, n := range s.Nodes {
		if isDown(n) {
			down = append(down, n.ID)
		}
	}
	v := verdict{Tone: "bad", Details: slices.Concat(s.Problems, s.Warnings)}
	switch unavailable := len(s.Leaderless) + len(s.Offline) + len(s.BelowMinISR); {
	case s.Healthy:
		v.Tone, v.Sentence = "good", "The cluster is healthy: every node is serving and every replica is in sync."
	case s.Leader < 0:
		v.Sentence = "The cluster has no controller."
	case unavailable > 0:
		v.Sentence = fmt.Sprintf("The cluster rejects writes to %s.", client.Plural(unavailable, "partition"))
	case len(down) == 1:
		v.Tone, v.Sentence = "warn", fmt.Sprintf("Node %d is down.", down[0])
	case len(down) > 1:
		v.Tone, v.Sentence = "warn", fmt.Sprintf("Nodes %s are down.", client.IDs(down))
	default:
		v.Tone, v.Sentence = "warn", "The cluster needs attention."
	}
	if len(s.Unclean) > 0 {
		v.Details = append(v.Details, client.Plural(len(s.Unclean), "unclean election")+
			" may have lost records; 'chronik-server cluster status' lists the partitions")
	}
	return v
}
