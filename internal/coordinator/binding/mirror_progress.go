package binding

import (
	"context"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/metadata"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// Progress returns the offsets of the groups in some topics, for the preview of a failback. It covers some partitions of
// __consumer_offsets, which this broker must lead.
func (g *Groups) Progress(ctx context.Context, req *mirrorv1.ProgressRequest) (*mirrorv1.ProgressResponse, error) {
	img, topics := g.Image(), map[string]bool{}
	for _, name := range req.GetTopics() {
		topics[name] = img.TopicByName(name) != nil
	}
	list := func(m *group.Machine, _ coordinator.Now, done func([]group.GroupProgress, error)) coordinator.Result {
		return m.ListProgress(topics, done)
	}
	resp := &mirrorv1.ProgressResponse{}
	for _, partition := range req.GetPartitions() {
		if err := g.shards.Await(ctx, partition); err != nil {
			return nil, err
		}
		groups, err := Await(ctx, g.submitToShard, partition, list)
		if err != nil {
			return nil, err
		}
		for _, progress := range groups {
			offsets, err := g.positions(ctx, img, topics, progress)
			if err != nil {
				return nil, err
			}
			if len(offsets) > 0 {
				resp.Groups = append(resp.Groups, &mirrorv1.Group{Id: []byte(progress.ID), Share: len(progress.Shared) > 0, Offsets: offsets})
			}
		}
	}
	return resp, nil
}

// positions returns the offsets of a group in topics.
func (g *Groups) positions(ctx context.Context, img *metadata.Image, topics map[string]bool, progress group.GroupProgress,
) (offsets []*mirrorv1.Offset, _ error) {
	for _, o := range progress.Offsets {
		if o.Offset >= 0 {
			offsets = append(offsets, &mirrorv1.Offset{
				TopicId: img.TopicByName(o.Topic).ID[:], Partition: o.Partition, Offset: o.Offset, Local: o.Local, Unconsumed: o.Offset == 0,
			})
		}
	}
	for id, partitions := range progress.Shared {
		t := img.TopicByID(id)
		if t == nil || !topics[t.Name] {
			continue
		}
		states, err := g.readProgress(ctx, progress.ID, t, partitions)
		if err != nil {
			return nil, err
		}
		for _, s := range states {
			if s.StartOffset >= 0 || s.Completed > 0 {
				offsets = append(offsets, &mirrorv1.Offset{
					TopicId: t.ID[:], Partition: s.key.Partition, Offset: s.StartOffset, Local: delivered(img, s.key, s.Summary),
					Unconsumed: s.StartOffset == 0 && s.Completed <= 0,
				})
			}
		}
	}
	return offsets, nil
}
