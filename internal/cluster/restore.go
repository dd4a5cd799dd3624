package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/problem"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// In a cluster restore, the seed is made from a restore point. The source may still be writing points, so two nodes that
// each select one could disagree. Only the initial voter with the lowest id selects it. The others wait until that node
// has bootstrapped, and then adopt its seed. If it exits earlier, no node has the seed, and it may select another point.

// Restore makes a new cluster start from a backup.
type Restore struct {
	// Source describes the settings that select the point. All initial voters must have the same.
	Source string
	// Broker describes this node. It is nil on a dedicated controller.
	Broker *clusterv1.RestoreOffer_Broker
	// Brokers is restore.brokers.
	Brokers int
	// Load selects and reads the point. It is only called if no cluster exists yet.
	Load func(context.Context) (RestorePoint, error)
}

// RestorePoint is a restore point whose partitions have yet to be placed.
type RestorePoint interface {
	// Brokers returns the number of brokers that the source had.
	Brokers() int
	// Seed returns the metadata of a cluster with these brokers.
	Seed([]*clusterv1.RestoreOffer_Broker) (*metadata.Image, error)
}

func (r *Restore) source() string {
	if r == nil {
		return ""
	}
	return r.Source
}

// restoreOffer returns Hello.restore. It includes the brokers that have called this node, because a joining
// broker may know only one initial voter.
func (c *Cluster) restoreOffer() *clusterv1.RestoreOffer {
	r := c.opts.Restore
	if r == nil {
		return nil
	}
	offer := &clusterv1.RestoreOffer{Source: r.Source}
	if r.Broker != nil {
		offer.Brokers = append(offer.Brokers, r.Broker)
	}
	for _, b := range c.restoreCallers.Range {
		offer.Brokers = append(offer.Brokers, b.(*clusterv1.RestoreOffer_Broker))
	}
	return offer
}

// noteRestoreCaller remembers a broker that waits to join the cluster that this node restores.
func (c *Cluster) noteRestoreCaller(h *clusterv1.Hello) {
	if c.opts.Restore == nil || c.ClusterID() != "" || h.GetRestore().GetSource() != c.opts.Restore.Source {
		return
	}
	for _, b := range h.GetRestore().GetBrokers() {
		if b.GetId() == h.GetNodeId() {
			c.restoreCallers.Store(b.GetId(), b)
		}
	}
}

// checkSameRestore returns an error unless another initial voter restores the same backup as this node, or neither does.
func (b *bootstrap) checkSameRestore(h *clusterv1.Hello) error {
	own, other := b.opts.Restore.source(), h.GetRestore().GetSource()
	if own == other {
		return nil
	}
	const none = "no restore.from"
	return fatalf(ReasonInitialVoters, "node %d has %s, but node %d has %s; give all initial voters the same restore properties",
		b.opts.NodeID, cmp.Or(own, none), h.GetNodeId(), cmp.Or(other, none))
}

// seedFromBackup stores the seed of a restore, or sets b.restoreWait. The initial voters must have agreed on each other.
func (c *Cluster) seedFromBackup(ctx context.Context, b *bootstrap) (err error) {
	if first := b.initialVoters[0]; first != c.opts.NodeID {
		b.restoreWait = fmt.Sprintf("node %d, which reads the restore point; see its log", first)
		return nil
	}
	if b.restore == nil {
		if b.restore, err = c.opts.Restore.Load(ctx); err != nil {
			return fatalf(ReasonInitialVoters, "cannot restore the cluster: %w", err)
		}
	}
	brokers, wanted := c.restoreBrokers(b)
	b.restoreWait = ""
	if len(brokers) < wanted {
		b.restoreWait = fmt.Sprintf("%d brokers, of which %d have started with the same restore properties; start the others, or lower restore.brokers",
			wanted, len(brokers))
		return nil
	}
	seed, err := b.restore.Seed(brokers)
	if err != nil {
		return fatalf(ReasonInitialVoters, "cannot restore the cluster: %w", err)
	}
	return c.seeds.store(seed)
}

// restoreBrokers returns the brokers that get replicas, sorted by id, and how many there must be. Joining
// brokers are included only if the initial voters are too few, so that the placement does not depend on which
// node starts first.
func (c *Cluster) restoreBrokers(b *bootstrap) (brokers []*clusterv1.RestoreOffer_Broker, wanted int) {
	known := map[int32]*clusterv1.RestoreOffer_Broker{}
	offers := []*clusterv1.RestoreOffer{c.restoreOffer()}
	for _, id := range b.initialVoters[1:] {
		offers = append(offers, b.heard[id].GetRestore())
	}
	for _, offer := range offers {
		for _, broker := range offer.GetBrokers() {
			known[broker.GetId()] = broker
		}
	}
	ids := slices.Sorted(maps.Keys(known))
	voters := without(ids, without(ids, b.initialVoters))
	wanted = cmp.Or(c.opts.Restore.Brokers, len(voters), b.restore.Brokers(), 1)
	if wanted <= len(voters) {
		ids = voters
	}
	for _, id := range ids {
		brokers = append(brokers, known[id])
	}
	return brokers, wanted
}

// awaitedByRestore reports the brokers that got replicas in a restore and have not registered yet.
func awaitedByRestore(img *metadata.Image) (problems []problem.Problem) {
	for _, id := range img.AwaitedBrokers() {
		problems = append(problems, problem.Problem{Kind: problem.Logs, Message: fmt.Sprintf(
			"node %d has not registered since the restore began (replicas: %d); start it", id, img.BrokerPartitionCount(id, metadata.RoleReplica))})
	}
	return problems
}
