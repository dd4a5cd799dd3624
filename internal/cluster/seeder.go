package cluster

import (
	"context"
	"errors"
	"net"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A Seeder supplies the seed (initial metadata) of a new cluster from one kind of source, such as Kafka's data
// directories or a backup. A node has every Seeder, even if it does not use that source, so that it can reject
// an initial voter that does. The methods may be called concurrently.
type Seeder interface {
	// Offer adds a description of this node's source, if it has one, to a Hello that this node sends.
	Offer(own *clusterv1.Hello)
	// Respond is called for each incoming handshake. It may record the source that the caller's Hello
	// describes, and add fields to the response. clusterID is this node's cluster id or, before it has one,
	// Options.ClusterID. img is this node's current image.
	Respond(caller, response *clusterv1.Hello, clusterID string, img *metadata.Image)
	// Check returns an error if another initial voter cannot bootstrap a cluster with this node.
	Check(voter *clusterv1.Hello) error
	// Choose returns the seed, or a description of what it is still waiting for, or neither if this node does
	// not use the source. voters has the Hellos of all initial voters, sorted by node id. fetch returns the
	// Options.Proposal of one of them. Any error that does not come from fetch stops the node.
	Choose(ctx context.Context, voters []*clusterv1.Hello,
		fetch func(ctx context.Context, node int32) (*metadata.Image, error)) (seed *metadata.Image, waitingFor string, err error)
	// Problems returns the health problems that concern the import or restore. img is this node's image.
	// onController is the controller's image if this node is the controller, and otherwise nil.
	Problems(img, onController *metadata.Image) []problem.Problem
}

// importsKafka reports whether this node offers data that it has imported from Kafka.
func (o *Options) importsKafka() bool {
	var own clusterv1.Hello
	for _, seeder := range o.Seeders {
		seeder.Offer(&own)
	}
	return own.GetKafka() != nil
}

const undoAdvice = "stop all nodes, and run 'chronik-server kafka undo --dry-run' on each to see what a return to Kafka discards; " +
	"if some nodes were exported instead, undo the import only on those, and export the others"

// importedAgain reports whether this node offers Kafka's data to a cluster that it has bootstrapped with an earlier import.
func (o *Options) importedAgain(member *clusterv1.Hello) bool {
	earlier := func(f metadata.InitialVoter) bool { return f.Node == o.NodeID && f.Directory != o.DirectoryID }
	return slices.ContainsFunc(decodeInitialVoters(member.GetFoundingSet()), earlier) && o.importsKafka()
}

// fetchError is a temporary failure to fetch a proposal.
type fetchError struct{ error }

// chooseSeed asks the Seeders for the seed and stores it. If a Seeder is still waiting, it sets b.seedWait
// instead. It must be called only after b.decision has returned the initial voters. The caller may retry after
// any error but a *FatalError.
func (c *Cluster) chooseSeed(ctx context.Context, b *bootstrap) error {
	var voters []*clusterv1.Hello
	for _, id := range b.initialVoters {
		if id == c.opts.NodeID {
			voters = append(voters, c.hello())
		} else {
			voters = append(voters, b.heard[id])
		}
	}
	fetch := func(ctx context.Context, node int32) (*metadata.Image, error) {
		img, err := c.seeds.of(ctx, node)
		if err != nil {
			return nil, fetchError{err}
		}
		return img, nil
	}
	for _, seeder := range c.opts.Seeders {
		seed, waitingFor, err := seeder.Choose(ctx, voters, fetch)
		b.seedWait = waitingFor
		if temporary, ok := errors.AsType[fetchError](err); ok {
			return temporary.error
		}
		switch {
		case err != nil:
			return &FatalError{Reason: ReasonInitialVoters, Err: err}
		case waitingFor != "":
			return nil
		case seed != nil:
			return c.seeds.store(seed)
		}
	}
	return c.seeds.store(nil) // delete any seed that an abandoned bootstrap has left
}

// checkSources returns a fatal error if a Seeder finds that another initial voter would seed the cluster from a
// different source than this node, for example from another backup.
func (b *bootstrap) checkSources(voter *clusterv1.Hello) error {
	for _, seeder := range b.opts.Seeders {
		if err := seeder.Check(voter); err != nil {
			return &FatalError{Reason: ReasonInitialVoters, Err: err}
		}
	}
	return nil
}

// expectsCalls reports whether this node waits claimWait before it bootstraps, so that other nodes can contact
// it first. A node with a seed waits if the seed expects brokers that are not initial voters. A node without a
// seed waits if its own --peers lists it, because a cluster may already exist (discovery.go).
func (c *Cluster) expectsCalls() bool {
	if seed := c.seeds.image.Load(); seed != nil {
		return len(without(seed.AwaitedBrokers(), c.opts.initialVoters())) > 0
	}
	return c.opts.Listed
}

// expectBroker prepares for a broker that is listed in the seed but has not registered yet. It lets that broker
// join over TLS with a certificate for the host of any of its advertised listeners.
func (c *Cluster) expectBroker(b *metadata.Broker) {
	for _, l := range b.Listeners {
		c.book.Vouch(b.ID, net.JoinHostPort(l.Host, "0"))
	}
}
