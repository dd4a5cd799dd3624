package node

import (
	"github.com/chronik-stream/chronik/internal/node/adminhttp/exporter"
	"github.com/chronik-stream/chronik/internal/replication/peeroffsets"
	"github.com/chronik-stream/chronik/internal/share/sharelag"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// newExporter creates the metrics of topics and consumer groups, and registers them unless they are disabled.
func (n *Node) newExporter() *exporter.Exporter {
	e := exporter.New(exporter.Options{
		NodeID:    n.cfg.NodeID,
		Image:     n.cluster.Image,
		Replicas:  n.replicas,
		Groups:    n.groups,
		Peers:     n.newPeerOffsets(),
		ShareLag:  n.newShareLag(),
		Backlogs:  n.cluster.Backlogs,
		MaxSeries: int(n.cfg.MetricsKafkaSeries),
	})
	if n.cfg.MetricsKafkaSeries > 0 {
		n.env.Registry.MustRegister(e)
	}
	return e
}

func (n *Node) answerBacklogs(req *clusterv1.BacklogsRequest) *clusterv1.BacklogsResponse {
	return exporter.AnswerBacklogs(n.replicas, n.env.Clock, req)
}

func (n *Node) newPeerOffsets() *peeroffsets.Client {
	return peeroffsets.New(n.cfg.NodeID, n.cfg.InterBroker().Name, n.askHighWatermarks, n.dialBroker, n.loggers.Logger("broker"))
}

func (n *Node) newShareLag() *sharelag.Reader {
	return &sharelag.Reader{
		Summary: n.shares.state.Summary, Waits: n.shares.state.Waits, HighWatermark: n.highWatermark, Peers: n.newPeerOffsets(),
	}
}
