package service

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/metasync"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// sourceSizes is what a failback or an undo copies from the other cluster.
type sourceSizes struct {
	logs map[string]map[int32]logSize // of the plan's topics
	// newBytes is the size of one replica of the selected topics and partitions that this cluster lacks, and would not tier.
	newBytes int64
	// newTieredBytes is the same for those that it would tier.
	newTieredBytes int64
}

// logSize is the size of a partition, with its tiered records.
type logSize struct {
	bytes int64
	// estimated is set for a tiered topic, whose log then has the offsets from start to end.
	estimated  bool
	start, end int64
}

// above estimates the size of the records from an offset on.
func (l logSize) above(offset int64) int64 {
	if offset >= l.end || l.start >= l.end {
		return 0
	}
	return int64(float64(l.bytes) * float64(l.end-max(offset, l.start)) / float64(l.end-l.start))
}

func readSourceSizes(ctx context.Context, client *source.Client, img *metadata.Image, plan *adminv1.ReverseMirrorResponse) (sourceSizes, error) {
	names, err := newTopics(ctx, client, img, plan)
	if err != nil {
		return sourceSizes{}, err
	}
	for _, t := range plan.GetTopics() {
		names = append(names, t.GetName())
	}
	admin := kadm.NewClient(client.Client)
	topics, err := surveyTopics(ctx, client, img, names)
	if err == nil {
		err = measure(ctx, admin, topics)
	}
	if err != nil {
		return sourceSizes{}, err
	}
	sizes := sourceSizes{logs: map[string]map[int32]logSize{}}
	var tiered []string
	for _, t := range topics {
		local, isTiered := img.TopicByName(t.Name), mirror.TieringConfigs(t.Settings) != nil
		sizes.logs[t.Name] = map[int32]logSize{}
		for index, bytes := range t.PartitionBytes {
			sizes.logs[t.Name][index] = logSize{bytes: bytes}
			switch {
			case local != nil && int(index) < len(local.Partitions):
			case local == nil && isTiered && metasync.CanTier(img), local != nil && local.Tiered():
				sizes.newTieredBytes += bytes
			default:
				sizes.newBytes += bytes
			}
		}
		if isTiered && local != nil {
			tiered = append(tiered, t.Name)
		}
	}
	return sizes, sizes.markEstimated(ctx, admin, tiered)
}

func (s sourceSizes) markEstimated(ctx context.Context, admin *kadm.Client, topics []string) error {
	if len(topics) == 0 {
		return nil
	}
	starts, startErr := admin.ListStartOffsets(ctx, topics...)
	ends, endErr := admin.ListEndOffsets(ctx, topics...)
	for _, name := range topics {
		for index, l := range s.logs[name] {
			s.logs[name][index] = logSize{bytes: l.bytes, estimated: true, start: starts[name][index].Offset, end: ends[name][index].Offset}
		}
	}
	return cmp.Or(startErr, endErr, starts.Error(), ends.Error())
}

// newTopics returns the topics that the plan's mirror would start to copy.
func newTopics(ctx context.Context, client *source.Client, img *metadata.Image, plan *adminv1.ReverseMirrorResponse) (names []string, _ error) {
	selection, err := mirror.NewSelection(plan.GetMirror())
	if err != nil {
		return nil, err
	}
	ids, err := selectedTopics(ctx, client, selection)
	for name, id := range ids {
		if img.TopicByName(name) == nil && !img.DeletedAfterCutover(plan.GetMirror().GetName(), name, id[:]) {
			names = append(names, name)
		}
	}
	return names, err
}
