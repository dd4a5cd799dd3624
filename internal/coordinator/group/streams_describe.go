package group

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/streams"
)

// StreamsDescription describes a streams group to an admin client.
type StreamsDescription struct {
	Err                error
	State              State
	Epoch, TargetEpoch int32
	Layout             *streams.Layout
	Members            []streams.Member          // sorted by id
	Offsets            map[string]TaskOffsets    // by member id
	Processors         *kmsg.TopologyDescription // nil until a member has sent it to this coordinator
}

// DescribeStreams describes a streams group, once its records are committed.
func (m *Machine) DescribeStreams(_ coordinator.Now, id string, answer func(StreamsDescription)) coordinator.Result {
	var d StreamsDescription
	if s := m.streamsGroup(id); s != nil {
		d = StreamsDescription{
			State: s.state(), Epoch: s.Epoch, TargetEpoch: s.TargetEpoch, Layout: &streams.Layout{Topology: &streams.Topology{}},
			Members: s.Snapshot(), Offsets: maps.Clone(s.reports.offsets), Processors: s.reports.description,
		}
		if s.topology != nil {
			d.Layout = s.layout()
		}
	} else {
		d.Err = errNotOfType(m.groups[id], Streams)
	}
	reply := func(err error) {
		if err != nil {
			d = StreamsDescription{Err: err}
		}
		answer(d)
	}
	return coordinator.Result{Key: id, Reads: true, NoWait: !m.uncommitted(id).hasModern(), Replies: []coordinator.Reply{reply}}
}
