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
	// Lost means that Offset is below the cutover point.
	Lost bool
	// Expired means that the log has no mirrored record left, so an earlier cut may have been lower.
	Expired bool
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
	cuts := s.RunAll(ctx, call, failed)
	for id := range cuts {
		cuts[id] = slices.DeleteFunc(cuts[id], func(c Cut) bool { return !c.Lost })
	}
	return cuts
}

// RunAll is Run for all logs whose cuts are known.
func (s CutSearch) RunAll(ctx context.Context, call EpochEndsFunc, failed func(node int32, err error)) map[metadata.ID][]Cut {
	cuts := map[metadata.ID][]Cut{}
	for _, node := range slices.Sorted(maps.Keys(s)) {
		l := s[node]
		resp, err := call(ctx, node, &mirrorv1.EpochEndsRequest{Partitions: l.partitions})
		if err != nil {
			failed(node, err)
		}
		ends, starts := resp.GetOffsets(), resp.GetLogStarts()
		for i, p := range l.partitions[:min(len(ends), len(l.partitions))] {
			if ends[i] >= 0 {
				id, expired := metadata.ID(p.GetTopicId()), i >= len(starts) || ends[i] <= starts[i]
				cuts[id] = append(cuts[id], Cut{Index: p.GetIndex(), Offset: ends[i], Lost: ends[i] < l.points[i], Expired: expired})
			}
		}
	}
	return cuts
}
