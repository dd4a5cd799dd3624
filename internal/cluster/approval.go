package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// An Approver reads from a cluster's responses whether it would accept the source that a Seeder offers.
type Approver interface {
	// Approved returns an error if the response rejects the offer, and false if it does not decide.
	Approved(response *clusterv1.Hello) (bool, error)
	// Waiting is called at intervals until a response decides. cause is the text of the last handshake's error, if any.
	Waiting(cause string)
}

// AwaitApproval waits until the cluster that a node will join accepts or rejects the offers of o.Seeders. It opens no
// file, so it can precede a change of the data directory. Initial voters need no approval, because they choose the seed.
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
				err = checkPreset(o.ClusterID, m.hello)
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
