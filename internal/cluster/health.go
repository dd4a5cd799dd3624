package cluster

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Check is one line of a readiness report.
type Check struct {
	Name string
	Run  func() error // returns nil if the check passes
}

var errNoRaft = errors.New("this node is not running Raft")

// Checks are the readiness checks of this node as a member of its cluster.
func (c *Cluster) Checks() []Check {
	return []Check{
		{"cluster-formed", c.checkFormed},
		{"raft-leader", c.checkLeader},
		{"metadata-image", c.checkImage},
		{"broker-unfenced", c.checkBroker},
	}
}

func (c *Cluster) checkFormed() error {
	if c.ClusterID() == "" {
		return errors.New("this node is waiting for its peers to bootstrap the cluster")
	}
	return nil
}

func (c *Cluster) checkLeader() error {
	inst := c.member.current.Load()
	if inst == nil {
		return errNoRaft
	}
	if leader, term, _ := c.leader.get(); leader == NoNode {
		return fmt.Errorf("the metadata log has no known leader (term %d); a majority of the voters must be running and reachable", term)
	}
	return nil
}

// imageGrace is how long checkImage waits for the image to catch up with the commit index. An entry is
// committed shortly before it is applied, so without the wait a node with constant metadata changes would look
// unhealthy.
const imageGrace = 500 * time.Millisecond

// checkImage returns an error if this node's published image does not catch up with the current commit index
// within imageGrace.
func (c *Cluster) checkImage() error {
	inst := c.member.current.Load()
	if inst == nil {
		return errNoRaft
	}
	committed, made := inst.raft.CommitIndex(), inst.fsm.image.Load().Index()
	for began := time.Now(); ; time.Sleep(time.Millisecond) {
		err := c.imageHolds(inst, committed, made)
		if err == nil || time.Since(began) >= imageGrace {
			return err
		}
	}
}

// imageHolds returns an error unless Raft has applied the log up to the index committed, and the published
// image (Cluster.Image) has reached the index made.
func (c *Cluster) imageHolds(inst *instance, committed, made uint64) error {
	if applied := inst.raft.AppliedIndex(); applied < committed {
		return fmt.Errorf("the metadata image is %d entries behind", committed-applied)
	}
	if have := c.Image().Index(); have < made {
		return fmt.Errorf("the published metadata image is at index %d, but index %d is applied", have, made)
	}
	return nil
}

func (c *Cluster) checkBroker() error {
	epoch := c.lifecycle.epoch.Load()
	b := c.Image().Broker(c.opts.NodeID)
	switch {
	case epoch == 0:
		return errors.New("this broker is not registered yet")
	case b == nil || b.Epoch != epoch:
		return errors.New("another process is registered with this node id")
	case b.Fenced:
		return errors.New("this broker is fenced: it has not requested unfencing yet, or its heartbeats do not reach the controller")
	}
	return nil
}

// maxImagePending is how long a new image may wait for the subscribers before the heartbeats stop.
const maxImagePending = 2 * time.Second

// health returns the state that the next heartbeat reports. It combines Options.Health with the state of the
// metadata log's disk and of the subscribers.
func (c *Cluster) health() Health {
	h := c.opts.Health()
	hung := c.member.hungFor()
	switch pending := c.images.pendingFor(); {
	case h.Err != nil:
	case c.member.stalled.Load():
		h.Err = errors.New("a write to the metadata log has stalled, so this node has resigned as Raft leader")
	case hung > 0:
		h.Err = fmt.Errorf("a write to the metadata log has stalled for %s; the process exits after disk.stall.timeout.ms", hung.Round(time.Millisecond))
	case pending > maxImagePending:
		h.Err = fmt.Errorf("a subscriber of the metadata image has been blocked for %s", pending.Round(time.Millisecond))
	}
	return h
}

// lastContact returns the milliseconds since the last message from the Raft leader. It returns 0 on the leader,
// and before the first message.
func lastContact(i *instance) float64 {
	last := i.raft.LastContact()
	if i.raft.State() == raft.Leader || last.IsZero() {
		return 0
	}
	return float64(time.Since(last).Milliseconds())
}
