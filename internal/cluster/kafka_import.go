package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/problem"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// In an import, each initial voter proposes its copy of Kafka's metadata as the seed. All of them choose the copy
// that would win an election in Kafka. Among a majority of Kafka's voters, that copy has every committed record.

// chooseSeed stores the newest proposal of the initial voters, if this is an import. Only a *FatalError is permanent.
func (c *Cluster) chooseSeed(ctx context.Context, b *bootstrap) error {
	if c.opts.Kafka == nil {
		return c.seeds.store(nil) // an abandoned restore may have left one
	}
	end := func(node int32) *clusterv1.KafkaPosition {
		if node == c.opts.NodeID {
			return c.opts.Kafka.GetMetadataEnd()
		}
		return b.heard[node].GetKafka().GetMetadataEnd()
	}
	newest := slices.MaxFunc(b.initialVoters, func(x, y int32) int { return metadata.CompareKafkaPositions(end(x), end(y)) })
	seed, err := c.seeds.of(ctx, newest)
	if err != nil {
		return err
	}
	voters := seed.KafkaOrigin().GetVoters()
	if absent := without(voters, b.initialVoters); 2*len(absent) >= len(voters) {
		return fatalf(ReasonInitialVoters, "the import needs a majority of Kafka's voters (%s), but the initial voters are %s; "+
			"list Kafka's controllers in controller.quorum.voters", idList(voters), idList(b.initialVoters))
	}
	for _, caller := range c.kafkaCallers.Range {
		h := caller.(*clusterv1.Hello)
		if err := controller.CheckKafkaData(seed, h.GetNodeId(), h.GetKafka()); err != nil {
			return fatalf(ReasonInitialVoters, "%s", err.Message)
		}
	}
	c.log.Info("chose newest Kafka metadata", "source_node", newest, "epoch", end(newest).GetEpoch(), "offset", end(newest).GetOffset())
	return c.seeds.store(seed)
}

// checkKafkaCaller returns Hello.kafka_rejection for a caller. It remembers the nodes of the same Kafka cluster: newer
// metadata on one of them stops the bootstrap, and is reported as a problem afterward.
func (c *Cluster) checkKafkaCaller(h *clusterv1.Hello) *string {
	if h.GetKafka() == nil || h.GetPresetClusterId() != cmp.Or(c.ClusterID(), c.opts.ClusterID) {
		return nil
	}
	c.kafkaCallers.Store(h.GetNodeId(), h)
	img := c.Image()
	if img.ClusterID() == "" || img.Seeding().Remaining > 0 {
		return nil
	}
	err := controller.CheckKafkaData(img, h.GetNodeId(), h.GetKafka())
	if err == nil {
		return new("")
	}
	const msg = "cluster lacks Kafka's latest metadata"
	c.warnings.Warn(c.log, msg, msg, "peer", h.GetNodeId(), "error", err.Message)
	return &err.Message
}

// rejectedCallers reports the nodes whose Kafka metadata is newer than the imported metadata, until they
// register.
func (c *Cluster) rejectedCallers() (problems []problem.Problem) {
	img := c.Image()
	for _, caller := range c.kafkaCallers.Range {
		h := caller.(*clusterv1.Hello)
		if b := img.Broker(h.GetNodeId()); img.KafkaOrigin() == nil || img.KafkaOrigin().GetFinished() || b != nil && !b.Awaited() {
			continue
		}
		if err := controller.CheckKafkaData(img, h.GetNodeId(), h.GetKafka()); err != nil {
			problems = append(problems, problem.Problem{Kind: problem.Logs, Message: "the imported metadata is stale: " + err.Message})
		}
	}
	return problems
}

// AwaitKafkaApproval waits until the cluster that a node will join accepts or rejects o.Kafka. It opens no file, so it
// can precede the conversion. Initial voters need no approval, because they import the newest of their copies.
func AwaitKafkaApproval(ctx context.Context, o Options) error {
	if !o.joins() {
		return nil
	}
	c, err := New(o)
	if err != nil {
		return err
	}
	defer c.Close()
	defer c.peers.Close()
	ctx, cancel := context.WithCancel(ctx)
	var seekers sync.WaitGroup
	defer seekers.Wait()
	defer cancel()
	met := make(chan sighting)
	for _, address := range c.joinAddresses(nil) {
		seekers.Go(func() { c.seek(ctx, address, met) })
	}
	progress := time.NewTicker(logEvery)
	defer progress.Stop()
	notImported := errors.New("no controller has imported Kafka's metadata yet")
	for {
		select {
		case m := <-met:
			err = m.err
			if m.hello.GetState() == clusterv1.NodeState_NODE_STATE_MEMBER {
				err = checkPreset(o.ClusterID, m.hello)
			}
			switch {
			case errors.As(err, new(*FatalError)):
				return err
			case m.hello.GetKafkaRejection() != "":
				return fatalf(ReasonNotMember, "%s", m.hello.GetKafkaRejection())
			case m.hello != nil && m.hello.KafkaRejection != nil:
				return nil
			}
		case <-progress.C:
			c.log.Warn("waiting for the controllers before converting Kafka's data", "node", o.NodeID, "error", errorText(cmp.Or(err, notImported)))
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// expectsCalls reports whether this node waits claimWait for calls of other nodes before it bootstraps.
func (c *Cluster) expectsCalls() bool {
	if seed := c.seeds.image.Load(); seed != nil {
		return len(without(seed.AwaitedBrokers(), c.opts.initialVoters())) > 0
	}
	return c.opts.Listed
}

// checkBothImport returns an error if only one of two initial voters has Kafka's data. The other one's volume may
// merely not be mounted.
func (b *bootstrap) checkBothImport(h *clusterv1.Hello) error {
	if (b.opts.Kafka == nil) == (h.GetKafka() == nil) {
		return nil
	}
	importing, empty := b.opts.NodeID, h.GetNodeId()
	if b.opts.Kafka == nil {
		importing, empty = empty, importing
	}
	return fatalf(ReasonInitialVoters, "node %d imports Kafka's data, but initial voter %d has an empty data directory; mount its volume or, "+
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
	switch {
	case img == nil:
		return nil
	case img.RestoreOrigin() != nil:
		return awaitedByRestore(img)
	}
	for _, id := range img.AwaitedBrokers() {
		problems = append(problems, problem.Problem{Kind: problem.Logs, Message: fmt.Sprintf(
			"Kafka's broker %d has not arrived since the import (replicas: %d); start it with kafka.import=true or, if it no longer exists, "+
				"run 'chronik-server cluster unregister %[1]d'", id, img.BrokerPartitionCount(id, metadata.RoleReplica))})
	}
	return problems
}
