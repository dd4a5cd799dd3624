package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// An Approver interprets a cluster's handshake responses, to learn whether the cluster accepts this node's
// existing data (such as a Kafka data directory), which a Seeder describes in this node's Hello.
type Approver interface {
	// Approved returns true if the response accepts this node's data, and an error if it rejects the data. It
	// returns false if the response does neither, or is nil because the handshake failed.
	Approved(response *clusterv1.Hello) (bool, error)
	// Waiting is called every logEvery until the cluster accepts or rejects the data. cause is the error text
	// of the last handshake, or "" if that handshake succeeded.
	Waiting(cause string)
}

// AwaitApproval waits until the cluster that this node will join accepts or rejects the data that o.Seeders
// describe. It opens no file, so the caller can run it before modifying the data directory. It returns nil
// immediately if the node may bootstrap a cluster, because initial voters choose the seed (seed.go) themselves.
func AwaitApproval(ctx context.Context, o Options, approver Approver) error {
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
	var cause string
	for {
		select {
		case m := <-met:
			err := m.err
			if m.hello.GetState() == clusterv1.NodeState_NODE_STATE_MEMBER {
				err = o.checkPreset(m.hello)
			}
			if errors.As(err, new(*FatalError)) {
				return err
			}
			cause = ""
			if err != nil {
				cause = errorText(err)
			}
			approved, err := approver.Approved(m.hello)
			if err != nil {
				return &FatalError{Reason: ReasonNotMember, Err: err}
			}
			if approved {
				return nil
			}
		case <-progress.C:
			approver.Waiting(cause)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
