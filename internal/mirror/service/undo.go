package service

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// PlanUndo returns the commands that make topics copies of their source again. They are those of a failback, with
// the points of this cluster's cutover. Any of them may be applied, and the request repeated. ctx must have a
// deadline.
func (s *Service) PlanUndo(ctx context.Context, req *adminv1.UndoCutoverRequest) ([]*clusterv1.Command, *adminv1.ReverseMirrorResponse, error) {
	img, err := s.image(ctx)
	if err != nil {
		return nil, nil, err
	}
	m, err := findMirror(img, req.GetMirror())
	if err != nil {
		return nil, nil, err
	}
	result := &adminv1.ReverseMirrorResponse{Mirror: m, SourceClusterId: m.GetSourceClusterId(), Skipped: map[string]string{}}
	var topics []*metadata.Topic
	topics, result.Reversed, err = topicsToUndo(img, m, req.GetTopics())
	if err != nil {
		return nil, nil, err
	}
	deleted, err := deletedInDrill(img, m, req.GetTopics())
	result.RevertsSchemas = len(req.GetTopics()) == 0 && !img.MirrorIsComplete(m) && img.HasOnlyDeletedCutovers(m.GetSourceClusterId())
	if err != nil || len(topics)+len(deleted) == 0 && !result.GetRevertsSchemas() {
		return nil, result, err
	}
	client, err := s.connect(ctx, m)
	if err != nil {
		return nil, nil, err
	}
	origins, err := readOrigins(ctx, client, img.ClusterID(), topics)
	if err != nil {
		return nil, nil, s.sourceError(m.GetName(), err)
	}
	for _, e := range deleted {
		original, listed := origins.topics[e.Topic]
		if listed && img.DeletedAfterCutover(m.GetName(), e.Topic, original.TopicID[:]) {
			result.Skipped[e.Topic] = "it was deleted here after its cutover; delete any new topic of this name and run " +
				"'chronik-server mirror resync', or exclude it from the mirror"
		}
	}
	conflicts, err := tieringConflicts(ctx, client, img, topics)
	if err != nil {
		return nil, nil, s.sourceError(m.GetName(), err)
	}
	var commands []*clusterv1.Command
	for _, t := range topics {
		if reason := cmp.Or(origins.obstacle(img, t), s.compactionObstacle(t, conflicts[t.Name])); reason != "" {
			if len(req.GetTopics()) > 0 {
				return nil, nil, invalidf("the cutover of topic %s cannot be undone: %s", t.Name, reason)
			}
			result.Skipped[t.Name] = reason
			continue
		}
		shown := divergence(t, mirroredTopic(t).GetPartitions(), t.Mirror.GetSourceTopicId())
		for i := range shown.GetCommitLimits() {
			shown.CommitLimits[i] = origins.ends[t.Name][int32(i)].Offset
		}
		result.Topics = append(result.Topics, shown)
		commands = append(commands, reverseCommand(m.GetName(), t, shown, nil, s.o.Clock.NowMillis()))
	}
	if err := addSourceStarts(ctx, client, result.Topics); err != nil {
		return nil, nil, s.sourceError(m.GetName(), err)
	}
	if err := s.checkCompaction(ctx, client, img, m.GetName(), result.Topics); err != nil {
		return nil, nil, err
	}
	if err := s.addGroups(ctx, img, req, result); err != nil {
		return nil, nil, err
	}
	if req.GetAccept() {
		return commands, result, s.lowerPoints(ctx, img, result, commands)
	}
	return commands, result, s.addPreview(ctx, client, img, result)
}

// compactionObstacle covers a drill that has disabled compaction again, because the replicas empty only a compacted log.
func (s *Service) compactionObstacle(t *metadata.Topic, tieringConflict bool) string {
	if tieringConflict {
		return reasonTiered + "; to discard it, delete it here and run 'chronik-server mirror resync'"
	}
	if s.compacted(t) || !t.Mirror.GetWasCompacted() {
		return ""
	}
	return "compaction may have removed records since its cutover; set cleanup.policy=compact here, so that it is copied from the start"
}

// topicsToUndo also returns the topics that an earlier request has undone. A promoted topic must be named, because
// a promotion is rarely a drill.
func topicsToUndo(img *metadata.Image, m *clusterv1.Mirror, names []string) (topics []*metadata.Topic, undone []string, _ error) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		switch t, err := findTopic(img, m, name); {
		case err != nil:
			return nil, nil, err
		case t.Mirroring():
			undone = append(undone, name)
		default:
			topics = append(topics, t)
		}
	}
	if len(names) > 0 {
		return topics, undone, nil
	}
	for t := range img.MirrorTopics(m.GetName()) {
		if t.Mirror.GetState() == clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER {
			topics = append(topics, t)
		} else if slices.ContainsFunc(t.Partitions, (*metadata.Partition).Truncating) {
			undone = append(undone, t.Name)
		}
	}
	return topics, undone, nil
}

// deletedInDrill returns the selected topics that were deleted after their cutover, unless the request names topics.
// They would be missing in the next failover.
func deletedInDrill(img *metadata.Image, m *clusterv1.Mirror, names []string) ([]metadata.MirrorEntry, error) {
	selection, err := mirror.NewSelection(m)
	if err != nil || len(names) > 0 {
		return nil, err
	}
	return slices.DeleteFunc(mirror.DeletedTopics(img, m.GetName()), func(e metadata.MirrorEntry) bool { return !selection.Topic(e.Topic) }), nil
}

// origins is what a source reports about the topics that were cut over from it.
type origins struct {
	logEnds
	topics map[string]kmsg.MetadataResponseTopic
	// copies has the topics that the source has in turn mirrored from this cluster.
	copies map[string]*adminv1.MirroredTopic
	// copiesDenied is set if the source does not let the mirror's user list them.
	copiesDenied bool
}

func readOrigins(ctx context.Context, client *source.Client, ownID string, topics []*metadata.Topic) (*origins, error) {
	o := &origins{topics: map[string]kmsg.MetadataResponseTopic{}, copies: map[string]*adminv1.MirroredTopic{}}
	cutovers, err := describeCutovers(ctx, client, ownID)
	o.copiesDenied = errors.Is(err, kerr.ClusterAuthorizationFailed)
	if err != nil && !hasNoMirrors(err) && !o.copiesDenied {
		return nil, err
	}
	for _, t := range cutovers.GetTopics() {
		o.copies[t.GetName()] = t
	}
	listed, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	for _, t := range listed.Topics {
		if t.Topic != nil {
			o.topics[*t.Topic] = t
		}
	}
	points := map[string][]*clusterv1.MirrorPoint{}
	for _, t := range topics {
		if o.metadataObstacle(t) != "" {
			continue
		}
		for _, p := range t.Partitions {
			points[t.Name] = append(points[t.Name], p.Mirror().GetPoint())
		}
	}
	o.logEnds, err = readLogEnds(ctx, client, points)
	return o, err
}

// metadataObstacle returns why the source's topic is no longer the origin of t, or "".
func (o *origins) metadataObstacle(t *metadata.Topic) string {
	const failedBack = "the source has become a copy of this cluster; promote it there, and run 'chronik-server mirror reverse' here"
	original, listed := o.topics[t.Name]
	known, copied := t.Mirror.GetSourceTopicId(), o.copies[t.Name]
	switch {
	case t.ReadOnly():
		return "its cutover is not complete; wait until it accepts writes"
	case !listed:
		return "the source has deleted it, or the mirror's user lacks DESCRIBE on it"
	case original.ErrorCode != 0:
		return fmt.Sprintf("the source cannot describe it: %v", kerr.ErrorForCode(original.ErrorCode))
	case len(known) > 0 && original.TopicID == [16]byte{}:
		return "the source no longer reports its topic ID, so it may be another topic; " +
			"if a gateway limits the versions of Metadata, upgrade or bypass it, and repeat the command"
	case len(known) > 0 && !bytes.Equal(known, original.TopicID[:]):
		return "the source has deleted it and created it again; to copy the new topic, delete this one and run 'chronik-server mirror resync'"
	case copied != nil && (!isCutOver(copied) || !cutOverLater(t, copied)):
		return failedBack
	case len(t.Partitions) > len(original.Partitions):
		return fmt.Sprintf("it has %d partitions here, but %d at the source; if a drill has added them, delete the topic here and run "+
			"'chronik-server mirror resync'; adding them at the source cannot be undone, and maps its keys to other partitions",
			len(t.Partitions), len(original.Partitions))
	}
	for _, p := range original.Partitions {
		if p.Leader < 0 {
			return fmt.Sprintf("partition %d has no leader at the source", p.Partition)
		}
		// The epochs reveal a failback also if the mirror's user may not describe the source's cutovers.
		if i := int(p.Partition); i >= 0 && i < len(t.Partitions) && t.Partitions[i].Mirror() != nil && p.LeaderEpoch >= t.Partitions[i].Mirror().GetOwnEpoch() {
			if copied == nil && !o.copiesDenied {
				return "the source's leader epochs have passed those of the cutover, as after its own cutover from a third cluster; " +
					"if you do not need the records that were written here, delete the topic and run 'chronik-server mirror resync'"
			}
			return failedBack
		}
	}
	return ""
}

// obstacle returns why t cannot become a copy of the source's topic again, or "".
func (o *origins) obstacle(img *metadata.Image, t *metadata.Topic) string {
	if reason := cmp.Or(o.metadataObstacle(t), tieringObstacle(img, t)); reason != "" {
		return reason
	}
	for _, p := range t.Partitions {
		point := p.Mirror().GetPoint()
		switch kept, err := o.shortened(t.Name, p.Index, point); {
		case err != nil:
			return fmt.Sprintf("the source does not report the end of partition %d: %v; try again", p.Index, err)
		case kept != nil:
			return fmt.Sprintf("the source has lost records of partition %d below offset %d, which only this cluster has; "+
				"to copy the topic again, save them with 'chronik-server consume --read-committed --format json', delete the topic here, "+
				"and run 'chronik-server mirror resync'", p.Index, point.GetOffset())
		}
	}
	return ""
}
