package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// This file checks that the other cluster still has the records below the points of a cutover. A truncation relies on
// that, above all for a compacted log, which is emptied and copied again.

// logEnds has the ends of the other cluster's logs, and the ends of the leader epochs of their points.
type logEnds struct {
	ends      kadm.ListedOffsets
	epochEnds kadm.OffsetsForLeaderEpochs
}

// readLogEnds takes the points by topic and partition.
func readLogEnds(ctx context.Context, client *source.Client, points map[string][]*clusterv1.MirrorPoint) (l logEnds, err error) {
	var names []string
	var epochs kadm.OffsetForLeaderEpochRequest
	for name, list := range points {
		names = append(names, name)
		for i, point := range list {
			if point != nil && point.GetLeaderEpoch() >= 0 {
				epochs.Add(name, int32(i), point.GetLeaderEpoch())
			}
		}
	}
	admin := kadm.NewClient(client.Client)
	if len(names) > 0 {
		l.ends, err = admin.ListEndOffsets(ctx, names...)
	}
	if len(epochs) > 0 && err == nil {
		l.epochEnds, err = admin.OffsetForLeaderEpoch(ctx, epochs)
	}
	return l, err
}

// shortened returns where a log stops having the records below a point, or nil if it has them all.
func (l logEnds) shortened(topic string, partition int32, point *clusterv1.MirrorPoint) (*clusterv1.MirrorPoint, error) {
	end, listed := l.ends.Lookup(topic, partition)
	epoch, requested := l.epochEnds[topic][partition]
	tail := mirror.Tail{End: point.GetOffset(), Epoch: point.GetLeaderEpoch(), Compacted: true} // tolerates epochs without records
	switch err := cmp.Or(end.Err, epoch.Err); {
	case !listed:
		return nil, errors.New("its response omits the partition")
	case err != nil:
		return nil, err
	case requested && tail.Continues(mirror.History{Epoch: epoch.LeaderEpoch, EpochEnd: epoch.EndOffset}) != nil:
		return &clusterv1.MirrorPoint{Offset: min(epoch.EndOffset, end.Offset), LeaderEpoch: epoch.LeaderEpoch}, nil
	case end.Offset < tail.End:
		return &clusterv1.MirrorPoint{Offset: end.Offset, LeaderEpoch: tail.Epoch}, nil
	}
	return nil, nil
}

// shortenedTopic is a topic of which the other cluster has lost mirrored records since its cutover.
type shortenedTopic struct {
	reason string
	shown  *adminv1.ReverseMirrorResponse_Topic
}

// findShortened checks the requested topics that the other cluster has taken over, also those that a failback skips.
func findShortened(ctx context.Context, client *source.Client, img *metadata.Image, other *adminv1.DescribeCutoversResponse,
	topics []*adminv1.MirroredTopic,
) (map[string]shortenedTopic, error) {
	points := map[string][]*clusterv1.MirrorPoint{}
	for _, remote := range topics {
		local := img.TopicByName(remote.GetName())
		if isRelated(stranded(local, remote, other.GetClusterId())) {
			all := cutoverPoints(remote)
			points[local.Name] = all[:min(len(all), len(local.Partitions))]
		}
	}
	logs, err := readLogEnds(ctx, client, points)
	if err != nil {
		return nil, err
	}
	found := map[string]shortenedTopic{}
	for _, remote := range topics {
		name := remote.GetName()
		for i, point := range points[name] {
			kept, err := logs.shortened(name, int32(i), point)
			if err != nil {
				return nil, fmt.Errorf("the end of %s-%d is unknown: %w", name, i, err)
			}
			if kept == nil {
				continue
			}
			t, known := found[name]
			if !known {
				t.reason = fmt.Sprintf("the other cluster has lost offsets %d to %d of partition %d since its cutover, as in an unclean election; "+
					"save the records with --save, and delete the topic here to copy it from the start", kept.GetOffset(), point.GetOffset()-1, i)
				t.shown = divergence(img.TopicByName(name), remote.GetPartitions(), remote.GetTopicId())
				found[name] = t
			}
			// Any transaction may have been open at the earlier cut.
			t.shown.Points[i], t.shown.TransactionStarts[i], t.shown.CommitLimits[i] = kept, 0, kept.GetOffset()
		}
	}
	return found, nil
}
