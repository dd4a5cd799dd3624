package cluster

import (
	"context"
	"errors"
	"net"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A Seeder supplies the seed of a new cluster from one kind of source. A node has every Seeder, even one whose source
// it lacks, so that it can reject an initial voter that has that source. The methods may be called concurrently.
type Seeder interface {
	// Offer adds this node's source to one of its Hellos.
	Offer(own *clusterv1.Hello)
	// Respond records the source of a caller, and completes the response to it. clusterID is the ID of this node's
	// cluster, or else the configured one.
	Respond(caller, response *clusterv1.Hello, clusterID string, img *metadata.Image)
	// Check returns an error if another initial voter cannot bootstrap a cluster with this node.
	Check(voter *clusterv1.Hello) error
	// Choose returns the seed, or what it still waits for, or neither if this node lacks the source. voters has the
	// Hellos of all initial voters, sorted by node ID. fetch returns the Options.Proposal of one of them. An error
	// that does not come from fetch stops the node.
	Choose(ctx context.Context, voters []*clusterv1.Hello,
		fetch func(ctx context.Context, node int32) (*metadata.Image, error)) (seed *metadata.Image, waitingFor string, err error)
	// Problems reports on the seeded cluster. onController is the controller's image, or nil on the other nodes.
	Problems(img, onController *metadata.Image) []problem.Problem
}

// fetchError is a temporary failure to fetch a proposal.
type fetchError struct{ error }

// chooseSeed stores the seed, or sets b.seedWait. The initial voters must have agreed on each other. Only a
// *FatalError is permanent.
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
	return c.seeds.store(nil) // an abandoned bootstrap may have left one
}

// checkSources returns an error unless another initial voter has the same source of a seed as this node.
func (b *bootstrap) checkSources(voter *clusterv1.Hello) error {
	for _, seeder := range b.opts.Seeders {
		if err := seeder.Check(voter); err != nil {
			return &FatalError{Reason: ReasonInitialVoters, Err: err}
		}
	}
	return nil
}

// expectsCalls reports whether this node waits claimWait for calls of other nodes before it bootstraps.
func (c *Cluster) expectsCalls() bool {
	if seed := c.seeds.image.Load(); seed != nil {
		return len(without(seed.AwaitedBrokers(), c.opts.initialVoters())) > 0
	}
	return c.opts.Listed
}

// expectBroker lets a broker of the seed join over TLS with a certificate for a host that it has advertised.
func (c *Cluster) expectBroker(b *metadata.Broker) {
	for _, l := range b.Listeners {
		c.book.Vouch(b.ID, net.JoinHostPort(l.Host, "0"))
	}
}
