package node

import (
	"context"
	"net"
	"strconv"

	"github.com/chronik-stream/chronik/internal/broker"
	"github.com/chronik-stream/chronik/internal/cluster"
)

// controller adapts the cluster to the interface that package broker needs.
type controller struct{ *cluster.Cluster }

// Quorum implements broker.Controller.
func (c controller) Quorum(ctx context.Context) (broker.Quorum, error) {
	q, err := c.Cluster.Quorum(ctx)
	if err != nil {
		return broker.Quorum{}, err
	}
	out := broker.Quorum{
		LeaderID:      q.Leader,
		LeaderEpoch:   int32(q.Term),
		HighWatermark: int64(q.HighWatermark) + 1,
		Voters:        quorumReplicas(q.Voters),
		Observers:     quorumReplicas(q.Observers),
		PendingChange: q.PendingChange,
		RackAtRisk:    q.RackAtRisk,
	}
	return out, nil
}

// quorumReplicas gives each replica its Raft address as a host and a port.
func quorumReplicas(in []cluster.QuorumReplica) []broker.QuorumReplica {
	out := make([]broker.QuorumReplica, 0, len(in))
	for _, r := range in {
		q := broker.QuorumReplica{
			ID: r.Node, DirectoryID: r.Directory, LogEndOffset: r.LogEnd, LastFetchMillis: r.LastFetch, LastCaughtUpMilli: r.LastCaughtUp,
		}
		if host, port, err := net.SplitHostPort(r.Address); err == nil {
			q.Host = host
			if p, err := strconv.ParseUint(port, 10, 16); err == nil {
				q.Port = int32(p)
			}
		}
		out = append(out, q)
	}
	return out
}
