package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/losses"
	"github.com/chronik-stream/chronik/internal/mirror"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// omitMatching compares partitions concurrently, and returns those that findDiverged must still check.
func omitMatching(ctx context.Context, clusters *losses.Clusters, topics []*adminv1.ReverseMirrorResponse_Topic,
	discards []mirrors.Discard,
) (rest []mirrors.Discard) {
	byName, matches := topicsByName(topics), make([]bool, len(discards))
	clusters.TryEach(len(discards), func(clusters *losses.Clusters, i int) error {
		here, there, err := clusters.Partition(byName[discards[i].Topic], discards[i]).LastShared(ctx)
		matches[i] = err == nil && !mirror.Differ(here, there)
		return err
	})
	for i, d := range discards {
		if !matches[i] {
			rest = append(rest, d)
		}
	}
	return rest
}

// findDiverged returns the topics whose logs differ below the cut, with the reasons. The brokers compare only offsets and
// leader epochs, which a disk from an earlier snapshot uses again. The CLI prints only the text of a Kafka error, so
// explain must convert it before it gets the name of the partition.
func findDiverged(ctx context.Context, topics []*adminv1.ReverseMirrorResponse_Topic, discards []mirrors.Discard,
	open func(*adminv1.ReverseMirrorResponse_Topic, mirrors.Discard) *losses.Partition, explain func(error) error,
) (map[string]string, error) {
	byName, reasons := topicsByName(topics), map[string]string{}
	for _, d := range discards {
		if reasons[d.Topic] != "" {
			continue
		}
		switch here, there, err := open(byName[d.Topic], d).LastShared(ctx); {
		case client.Denied(err): // the count of the lost records reports it
		case errors.Is(err, kerr.OffsetOutOfRange): // retention has just deleted the batch
		case errors.Is(err, kerr.ResourceNotFound): // a broker of release 0.4.0 reads only the sources of its mirrored topics
		case unreadable(err):
			return nil, fmt.Errorf("cannot compare offset %d of %s-%d with the other cluster, and nothing was changed: %s",
				d.Cut-1, d.Topic, d.Partition, unreadableRemedy)
		case err != nil:
			return nil, fmt.Errorf("cannot compare offset %d of %s-%d with the other cluster, and nothing was changed: %w; "+
				"check 'chronik-server cluster status' in both clusters, or name the other topics; if the other cluster has lost that record, "+
				"restore its object, because a truncation there also deletes this cluster's earlier records", d.Cut-1, d.Topic, d.Partition, explain(err))
		case mirror.Differ(here, there):
			reasons[d.Topic] = fmt.Sprintf("the clusters have different records at offset %d of partition %d, as after the restore of a disk; "+
				"save its records with --save, and delete it to copy it from the start", d.Cut-1, d.Partition)
		}
	}
	return reasons, nil
}

const unreadableRemedy = "a log or a tiered object is corrupt or unavailable; " +
	"follow the advice of 'chronik-server cluster status' in both clusters, or name the other topics; repair-log leaves a gap that a reversal " +
	"does not fill below the cut, so run 'mirror verify' before the next cutover, and delete a copy that lacks records to copy it again"

func unreadable(err error) bool {
	return errors.Is(err, kerr.CorruptMessage) || errors.Is(err, kerr.KafkaStorageError)
}

// strand moves topics to the skipped ones of a plan. Where their logs diverge is unknown, so all their records count.
func strand(plan *adminv1.ReverseMirrorResponse, reasons map[string]string) {
	diverged := func(t *adminv1.ReverseMirrorResponse_Topic) bool { return reasons[t.GetName()] != "" }
	for _, t := range plan.GetTopics() {
		if diverged(t) {
			points := slices.Repeat([]*clusterv1.MirrorPoint{{LeaderEpoch: -1}}, len(t.GetPoints()))
			plan.Stranded = append(plan.Stranded, &adminv1.ReverseMirrorResponse_Topic{
				Name: t.GetName(), Points: points, UnrestoredGroups: t.GetUnrestoredGroups(),
				RecreationChanges: append(t.GetRecreationChanges(), mirrors.AllReplaced),
			})
		}
	}
	plan.Topics = slices.DeleteFunc(plan.Topics, diverged)
}

func topicsByName(topics []*adminv1.ReverseMirrorResponse_Topic) map[string]*adminv1.ReverseMirrorResponse_Topic {
	byName := make(map[string]*adminv1.ReverseMirrorResponse_Topic, len(topics))
	for _, t := range topics {
		byName[t.GetName()] = t
	}
	return byName
}
