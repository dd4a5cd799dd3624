package mirrorrpc

import (
	"context"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// EpochEndsFunc calls the leader of some partitions, as Gatherer.EpochEnds does.
type EpochEndsFunc func(ctx context.Context, node int32, req *mirrorv1.EpochEndsRequest) (*mirrorv1.EpochEndsResponse, error)

// Cut is the offset at which a local log stops having the mirrored records.
type Cut struct {
	Index  int32
	Offset int64
}

// CutSearch finds the local logs that have lost records below their cutover points, as in an unclean election.
// Its keys are the leaders.
type CutSearch map[int32]*leaderSearch

type leaderSearch struct {
	partitions []*mirrorv1.EpochEndsRequest_Partition
	points     []int64
}

// Add includes a partition in the search.
func (s CutSearch) Add(topic metadata.ID, p *metadata.Partition, point *clusterv1.MirrorPoint) {
	if s[p.Leader] == nil {
		s[p.Leader] = &leaderSearch{}
	}
	l := s[p.Leader]
	l.partitions = append(l.partitions, &mirrorv1.EpochEndsRequest_Partition{TopicId: topic[:], Index: p.Index, LeaderEpoch: point.GetLeaderEpoch()})
	l.points = append(l.points, point.GetOffset())
}

// Run returns by topic the cuts that lie below the points. It continues after an error, and passes it to failed.
func (s CutSearch) Run(ctx context.Context, call EpochEndsFunc, failed func(node int32, err error)) map[metadata.ID][]Cut {
	cuts := map[metadata.ID][]Cut{}
	for _, node := range slices.Sorted(maps.Keys(s)) {
		l := s[node]
		resp, err := call(ctx, node, &mirrorv1.EpochEndsRequest{Partitions: l.partitions})
		if err != nil {
			failed(node, err)
		}
		ends := resp.GetOffsets()
		for i, p := range l.partitions[:min(len(ends), len(l.partitions))] {
			if ends[i] >= 0 && ends[i] < l.points[i] {
				id := metadata.ID(p.GetTopicId())
				cuts[id] = append(cuts[id], Cut{Index: p.GetIndex(), Offset: ends[i]})
			}
		}
	}
	return cuts
}
