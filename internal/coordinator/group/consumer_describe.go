package group

import (
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
)

// ConsumerDescription describes a consumer group to an admin client.
type ConsumerDescription struct {
	Err                error
	State              State
	Epoch, TargetEpoch int32
	Assignor           string
	Members            []consumer.Member // sorted by id
}

// DescribeConsumer describes a consumer group, once its records are committed. For a group of another type the error
// is ErrGroupNotFound, after which admin clients try DescribeGroups.
func (m *Machine) DescribeConsumer(_ coordinator.Now, id string, answer func(ConsumerDescription)) coordinator.Result {
	var d ConsumerDescription
	if c := m.consumerGroup(id); c != nil {
		d = ConsumerDescription{
			State: c.state(), Epoch: c.Epoch, TargetEpoch: c.TargetEpoch,
			Assignor: c.census.Assignor(m.settings(id).assignors()), Members: c.Snapshot(),
		}
	} else {
		d.Err = errNotOfType(m.groups[id], Consumer)
	}
	reply := func(err error) {
		if err != nil {
			d = ConsumerDescription{Err: err}
		}
		answer(d)
	}
	return coordinator.Result{Key: id, Reads: true, NoWait: !m.uncommitted(id).hasModern(), Replies: []coordinator.Reply{reply}}
}
