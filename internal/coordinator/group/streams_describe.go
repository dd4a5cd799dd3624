package group

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/streams"
)

// StreamsDescription describes a streams group to an admin client.
type StreamsDescription struct {
	State              State
	Epoch, TargetEpoch int32
	Layout             *streams.Layout
	Members            []streams.Member          // sorted by id
	Offsets            map[string]TaskOffsets    // by member id
	Processors         *kmsg.TopologyDescription // nil until a member has sent it to this coordinator
}

// DescribeStreams describes a streams group, once its records are committed.
func (m *Machine) DescribeStreams(id string, answer func(StreamsDescription, error)) coordinator.Result {
	return readModern(m, id, Streams, answer, func(s *streamsGroup) StreamsDescription {
		d := StreamsDescription{
			State: s.state(), Epoch: s.Epoch, TargetEpoch: s.TargetEpoch, Layout: &streams.Layout{Topology: &streams.Topology{}},
			Members: s.Snapshot(), Offsets: maps.Clone(s.reports.offsets), Processors: s.reports.description,
		}
		if s.topology != nil {
			d.Layout = s.layout()
		}
		return d
	})
}
