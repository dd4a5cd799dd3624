package service

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// emptiedLog is a compacted or formerly compacted partition that a failback or an undo copies again from its start.
type emptiedLog struct {
	shown     *adminv1.ReverseMirrorResponse_Topic
	topic     *metadata.Topic
	partition *metadata.Partition
}

func (s *Service) emptiedLogs(img *metadata.Image, topics []*adminv1.ReverseMirrorResponse_Topic) (logs []emptiedLog) {
	for _, shown := range topics {
		t := img.TopicByName(shown.GetName())
		compacted := s.compacted(t)
		for _, p := range t.Partitions {
			if compacted || slices.Contains(shown.GetFormerlyCompacted(), p.Index) {
				logs = append(logs, emptiedLog{shown, t, p})
			}
		}
	}
	return logs
}

// addNodesWithoutRoom finds the nodes that would empty logs, and then pause at the reserve of their disks before they have
// copied them again. Followers count too, because consumers cannot read a copy that too few replicas have.
// The command reports the nodes that are down.
func (s *Service) addNodesWithoutRoom(ctx context.Context, client *source.Client, img *metadata.Image, plan *adminv1.ReverseMirrorResponse) error {
	logs := s.emptiedLogs(img, plan.GetTopics())
	if len(logs) == 0 {
		return nil
	}
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
	defer cancel()
	// A mirror needs no permission to read the sizes. Without them, only the nodes that are already at the reserve count.
	sizes, sizesErr := readSourceSizes(ctx, client, img, plan)
	withoutStore := s.nodesWithoutStore(ctx, img, plan, sizes)
	var measured []*adminv1.ProbeSourceRequest_Log
	affected, needs := map[int32]bool{}, map[int32]int64{} // by node
	for _, shown := range plan.GetTopics() {
		t := img.TopicByName(shown.GetName())
		settings := s.o.Resolve(t.Configs)
		compacted, tiers := s.compacted(t), t.Tiered() && settings.UploadsImmediately()
		for _, p := range t.Partitions {
			uploads := tiers && !slices.ContainsFunc(p.Replicas, func(node int32) bool { return withoutStore[node] })
			emptied := compacted || slices.Contains(shown.GetFormerlyCompacted(), p.Index)
			size, known := sizes.logs[t.Name][p.Index]
			switch {
			case uploads: // uploads free the space of both the backlog and the local records
				size.bytes = 0
			case !emptied && size.estimated: // its difference from the local size would be mostly an error
				size.bytes = size.above(shown.GetPoints()[p.Index].GetOffset())
			}
			if emptied || uploads || known && !size.estimated {
				measured = append(measured, &adminv1.ProbeSourceRequest_Log{TopicId: t.ID[:], Partition: p.Index, Truncated: !emptied})
			}
			for _, node := range p.Replicas {
				affected[node], needs[node] = affected[node] || emptied, needs[node]+size.bytes
			}
		}
	}
	if slices.ContainsFunc(slices.Collect(maps.Keys(needs)), func(node int32) bool { return withoutStore[node] }) {
		sizes.newBytes += sizes.newTieredBytes
	}
	brokers := max(len(img.DataBrokers()), 1)
	for node := range needs { // the placement of new topics is not known yet
		needs[node] += sizes.newBytes * int64(min(s.defaultFactor(img), brokers)) / int64(brokers)
	}
	nodes, results, _ := s.probeNodes(ctx, img, plan.GetMirror().GetName(), measured...)
	for i, node := range nodes {
		r := results[i]
		switch {
		case !affected[node]:
		case r.GetError() != "":
			return invalidf("node %d must copy compacted logs again, but cannot read the source of mirror %s: %s", node, plan.GetMirror().GetName(), r.GetError())
		case r.RoomBytes == nil, sizesErr != nil && r.GetRoomBytes() > 0:
		case sizesErr == nil && needs[node] < cmp.Or(r.GetRoomBytes(), -r.GetExcessBytes())+r.GetLogBytes()+r.GetTruncatedLogBytes():
			// All logs must fit, because the backlog of the truncated ones competes for the space that the emptied ones free.
		default:
			addNodeWithoutRoom(logs, node)
		}
	}
	return nil
}

// nodesWithoutStore returns the nodes on which the backlog of a tiered topic would stay.
func (s *Service) nodesWithoutStore(ctx context.Context, img *metadata.Image, plan *adminv1.ReverseMirrorResponse, sizes sourceSizes) map[int32]bool {
	isTiered := func(t *adminv1.ReverseMirrorResponse_Topic) bool { return img.TopicByName(t.GetName()).Tiered() }
	if sizes.newTieredBytes == 0 && !slices.ContainsFunc(plan.GetTopics(), isTiered) {
		return nil
	}
	nodes, results, _ := s.probeNodes(ctx, img, plan.GetMirror().GetName())
	unusable := map[int32]bool{}
	for i, node := range nodes {
		unusable[node] = results[i].GetStoreUnusable()
	}
	return unusable
}

func addNodeWithoutRoom(logs []emptiedLog, node int32) {
	for _, l := range logs {
		if slices.Contains(l.partition.Replicas, node) && !slices.Contains(l.shown.GetNodesWithoutRoom(), node) {
			l.shown.NodesWithoutRoom = append(l.shown.NodesWithoutRoom, node)
		}
	}
}
