package service

import (
	"cmp"
	"context"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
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
	configs, err := s.readRemoteConfigs(ctx, client, img, topics)
	if err != nil {
		return nil, nil, s.sourceError(m.GetName(), err)
	}
	var commands []*clusterv1.Command
	for _, t := range topics {
		if reason := cmp.Or(origins.obstacle(img, t), s.compactionObstacle(t, configs)); reason != "" {
			shown := origins.stranded(t)
			isShown := shown != nil && !req.GetAccept() // the records of a named topic must also be shown before its deletion
			if len(req.GetTopics()) > 0 && !isShown {
				return nil, nil, invalidf("the cutover of topic %s cannot be undone: %s", t.Name, reason)
			}
			result.Skipped[t.Name] = reason
			if shown != nil {
				result.Stranded = append(result.Stranded, shown)
			}
			continue
		}
		shown := origins.divergence(t)
		result.Topics = append(result.Topics, shown)
		commands = append(commands, reverseCommand(m.GetName(), t, shown, nil, s.o.Clock.NowMillis()))
	}
	if err := addSourceStarts(ctx, client, result); err != nil {
		return nil, nil, s.sourceError(m.GetName(), err)
	}
	if err := configs.check(result.Topics); err != nil {
		return nil, nil, s.sourceError(m.GetName(), err)
	}
	if err := s.addGroups(ctx, img, req, result); err != nil {
		return nil, nil, err
	}
	if req.GetAccept() {
		return commands, result, s.lowerPoints(ctx, img, result, commands)
	}
	return commands, result, s.addPreview(ctx, client, img, m, nil, result)
}

// compactionObstacle also covers a drill that has disabled compaction again, because the replicas empty only a compacted log.
func (s *Service) compactionObstacle(t *metadata.Topic, configs remoteConfigs) string {
	switch {
	case configs.compacts(t.Name) && t.Tiered():
		return reasonTiered + "; to discard it, delete it here and run 'chronik-server mirror resync'"
	case t.Mirror.GetWasCompacted() && !s.compacted(t):
		return "compaction may have removed records since its cutover; " + enableCompaction
	case configs.compacts(t.Name):
		return reasonCompacted + "; " + enableCompaction
	}
	return ""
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
	return slices.DeleteFunc(img.DeletedTopics(m.GetName()), func(e metadata.MirrorEntry) bool { return !selection.Topic(e.Topic) }), nil
}
