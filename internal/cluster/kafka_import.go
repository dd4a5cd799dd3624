package cluster

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/problem"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// In an import, each initial voter proposes its copy of Kafka's metadata as the seed. All of them choose the copy
// that would win an election in Kafka. Among a majority of Kafka's voters, that copy has every committed record.

// chooseSeed stores the newest proposal of the initial voters, if this is an import. Only a *FatalError is permanent.
func (c *Cluster) chooseSeed(ctx context.Context, b *bootstrap) error {
	if c.o.Kafka == nil {
		return nil
	}
	end := func(node int32) *clusterv1.KafkaPosition {
		if node == c.o.NodeID {
			return c.o.Kafka.GetMetadataEnd()
		}
		return b.heard[node].GetKafka().GetMetadataEnd()
	}
	newest := slices.MaxFunc(b.founders, func(x, y int32) int { return metadata.CompareKafkaPositions(end(x), end(y)) })
	seed, err := c.seeds.of(ctx, newest)
	if err != nil {
		return err
	}
	voters := seed.KafkaOrigin().GetVoters()
	if absent := without(voters, b.founders); 2*len(absent) >= len(voters) {
		return fatalf(ReasonFounders, "the import needs a majority of Kafka's voters (%s), but the initial voters are %s; "+
			"list Kafka's controllers in controller.quorum.voters", idList(voters), idList(b.founders))
	}
	for _, caller := range c.kafkaCallers.Range {
		h := caller.(*clusterv1.Hello)
		if err := controller.CheckKafkaData(seed, h.GetNodeId(), h.GetKafka()); err != nil {
			return fatalf(ReasonFounders, "%s", err.Message)
		}
	}
	c.log.Info("chose newest Kafka metadata", "source_node", newest, "epoch", end(newest).GetEpoch(), "offset", end(newest).GetOffset())
	return c.seeds.store(seed)
}

// noteKafkaCaller remembers a node of the same Kafka cluster that calls before the bootstrap, so that newer metadata
// on a broker stops the import before any client is served. The controller rejects such a broker if it starts later.
func (c *Cluster) noteKafkaCaller(h *clusterv1.Hello) {
	if h.GetKafka() != nil && c.ClusterID() == "" && h.GetPresetClusterId() == c.o.ClusterID {
		c.kafkaCallers.Store(h.GetNodeId(), h)
	}
}

// expectsCalls reports whether this node waits claimWait for calls of other nodes before it bootstraps.
func (c *Cluster) expectsCalls() bool {
	if seed := c.seeds.image.Load(); seed != nil {
		return len(without(seed.AwaitedBrokers(), c.o.founders())) > 0
	}
	return c.o.Listed
}

// checkBothImport returns an error if only one of two initial voters has Kafka's data. The other one's volume may
// merely not be mounted.
func (b *bootstrap) checkBothImport(h *clusterv1.Hello) error {
	if (b.o.Kafka == nil) == (h.GetKafka() == nil) {
		return nil
	}
	importing, empty := b.o.NodeID, h.GetNodeId()
	if b.o.Kafka == nil {
		importing, empty = empty, importing
	}
	return fatalf(ReasonFounders, "node %d imports Kafka's data, but initial voter %d has an empty data directory; mount its volume or, "+
		"if the disk is lost, remove node %[2]d from controller.quorum.voters on all nodes, and start it with replace.disk=true", importing, empty)
}

// expectBroker lets a Kafka broker join over TLS with a certificate for a host that it has advertised.
func (c *Cluster) expectBroker(b *metadata.Broker) {
	for _, l := range b.Listeners {
		c.book.Vouch(b.ID, net.JoinHostPort(l.Host, "0"))
	}
}

// awaitedBrokers reports, on the controller, the Kafka brokers that have not registered since the import.
func (c *Cluster) awaitedBrokers() (problems []problem.Problem) {
	img := c.ctl.Image()
	if img == nil {
		return nil
	}
	for _, id := range img.AwaitedBrokers() {
		problems = append(problems, problem.Problem{Kind: problem.Logs, Message: fmt.Sprintf(
			"Kafka's broker %d has not arrived since the import (replicas: %d); start it with kafka.import=true or, if it no longer exists, "+
				"run 'chronik-server cluster unregister %[1]d'", id, img.BrokerPartitionCount(id, metadata.RoleReplica))})
	}
	return problems
}
