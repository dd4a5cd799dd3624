package seed

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Seeder implements cluster.Seeder for a cluster restore.
//
// The source may still be writing points, so two nodes that each select one could disagree. Only the initial voter with
// the lowest ID selects it. The others wait until that node has bootstrapped, and then adopt its seed. If it exits
// earlier, no node has the seed, and it may select another point.
type Seeder struct {
	NodeID int32
	// Source describes the settings that select the point, and is empty without restore.from. All initial voters must
	// have the same.
	Source string
	// Broker describes this node. It is nil on a dedicated controller.
	Broker *clusterv1.RestoreOffer_Broker
	// Brokers is restore.brokers.
	Brokers int
	// Load selects and reads the point. It is only called if no cluster exists yet.
	Load func(context.Context) (*Point, error)

	callers sync.Map // node ID to its *clusterv1.RestoreOffer_Broker
	point   *Point   // set while Choose waits for brokers
}

// restoring reports whether the node that sends a Hello takes part in a restore.
func (s *Seeder) restoring(own *clusterv1.Hello) bool {
	return s.Source != "" && own.GetState() == clusterv1.NodeState_NODE_STATE_PRISTINE
}

// Offer sets Hello.restore. It includes the brokers that have called this node, because a joining broker may know only
// one initial voter.
func (s *Seeder) Offer(own *clusterv1.Hello) {
	if !s.restoring(own) {
		return
	}
	own.Restore = &clusterv1.RestoreOffer{Source: s.Source}
	if s.Broker != nil {
		own.Restore.Brokers = append(own.Restore.Brokers, s.Broker)
	}
	for _, b := range s.callers.Range {
		own.Restore.Brokers = append(own.Restore.Brokers, b.(*clusterv1.RestoreOffer_Broker))
	}
}

// Respond remembers a broker that waits to join the cluster that this node restores.
func (s *Seeder) Respond(caller, response *clusterv1.Hello, _ string, _ *metadata.Image) {
	if !s.restoring(response) || caller.GetRestore().GetSource() != s.Source {
		return
	}
	for _, b := range caller.GetRestore().GetBrokers() {
		if b.GetId() == caller.GetNodeId() {
			s.callers.Store(b.GetId(), b)
		}
	}
}

// Check returns an error unless another initial voter restores the same backup as this node, or neither does.
func (s *Seeder) Check(voter *clusterv1.Hello) error {
	other := voter.GetRestore().GetSource()
	if s.Source == other {
		return nil
	}
	const none = "no restore.from"
	return fmt.Errorf("node %d has %s, but node %d has %s; give all initial voters the same restore properties",
		s.NodeID, cmp.Or(s.Source, none), voter.GetNodeId(), cmp.Or(other, none))
}

// Choose reads the point, and places its partitions once enough brokers have started.
func (s *Seeder) Choose(ctx context.Context, voters []*clusterv1.Hello,
	_ func(context.Context, int32) (*metadata.Image, error),
) (seed *metadata.Image, waitingFor string, err error) {
	if s.Source == "" {
		return nil, "", nil
	}
	if first := voters[0].GetNodeId(); first != s.NodeID {
		return nil, fmt.Sprintf("node %d, which reads the restore point; see its log", first), nil
	}
	if s.point == nil {
		if s.point, err = s.Load(ctx); err != nil {
			return nil, "", fmt.Errorf("cannot restore the cluster: %w", err)
		}
	}
	brokers, wanted := s.placeOn(voters)
	if len(brokers) < wanted {
		return nil, fmt.Sprintf("%d brokers, of which %d have started with the same restore properties; start the others, or lower restore.brokers",
			wanted, len(brokers)), nil
	}
	seed, err = s.point.Seed(brokers)
	if err != nil {
		return nil, "", fmt.Errorf("cannot restore the cluster: %w", err)
	}
	s.point = nil // it can be large
	return seed, "", nil
}

// placeOn returns the brokers that get replicas, sorted by ID, and how many there must be. Joining brokers are included
// only if the initial voters are too few, so that the placement does not depend on which node starts first.
func (s *Seeder) placeOn(voters []*clusterv1.Hello) (brokers []*clusterv1.RestoreOffer_Broker, wanted int) {
	known := map[int32]*clusterv1.RestoreOffer_Broker{}
	for _, voter := range voters {
		for _, broker := range voter.GetRestore().GetBrokers() {
			known[broker.GetId()] = broker
		}
	}
	for _, voter := range voters {
		if broker := known[voter.GetNodeId()]; broker != nil {
			brokers = append(brokers, broker)
		}
	}
	wanted = cmp.Or(s.Brokers, len(brokers), s.point.Brokers(), 1)
	if wanted > len(brokers) {
		brokers = slices.SortedFunc(maps.Values(known), func(x, y *clusterv1.RestoreOffer_Broker) int {
			return cmp.Compare(x.GetId(), y.GetId())
		})
	}
	return brokers, wanted
}

// Problems reports, on the controller, the brokers that got replicas in a restore and have not registered yet.
func (s *Seeder) Problems(_, onController *metadata.Image) (problems []problem.Problem) {
	if onController == nil || onController.RestoreOrigin() == nil {
		return nil
	}
	for _, id := range onController.AwaitedBrokers() {
		problems = append(problems, problem.Problem{Kind: problem.Logs, Message: fmt.Sprintf(
			"node %d has not registered since the restore began (replicas: %d); start it", id, onController.BrokerPartitionCount(id, metadata.RoleReplica))})
	}
	return problems
}
