package service

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// addSchemaChanges also adds the changes that follow once the operator has deleted the skipped topics, so that they are copied.
func (s *Service) addSchemaChanges(ctx context.Context, from *source.Client, img *metadata.Image, m *clusterv1.Mirror,
	plan *adminv1.ReverseMirrorResponse,
) {
	if !img.SharesEntries() && len(plan.GetTopics()) > 0 {
		plan.SchemaChanges = [][]byte{[]byte("this cluster cannot copy schemas or group properties, or show their changes, so applications " +
			"may not find them here; run 'chronik-server cluster upgrade' before --accept")}
		return
	}
	preview := func(topics []*adminv1.ReverseMirrorResponse_Topic) [][]byte {
		return s.schemaChanges(ctx, from, img, m, &mirrorv1.PreviewSchemasRequest{
			SourceClusterId: plan.GetSourceClusterId(), Topics: topicNames(topics), Superseded: plan.GetSuperseded(),
		})
	}
	if len(plan.GetTopics()) > 0 || plan.GetRevertsSchemas() {
		plan.SchemaChanges = preview(plan.GetTopics())
	}
	if len(plan.GetStranded()) == 0 {
		return
	}
	shown := map[string]bool{}
	for _, change := range plan.GetSchemaChanges() {
		shown[string(change)] = true
	}
	for _, change := range preview(slices.Concat(plan.GetTopics(), plan.GetStranded())) {
		if !shown[string(change)] {
			plan.SchemaChanges = append(plan.SchemaChanges, fmt.Appendf(nil, "once the skipped topics are copied: %s", change))
		}
	}
}

// PreviewResync describes what the registry changes if the topics that do not exist here become copies. The subjects of a stopped
// topic follow the source already. ctx must have a deadline.
func (s *Service) PreviewResync(ctx context.Context, name string, topics []string) (*adminv1.ResyncMirrorResponse, error) {
	img := s.o.Cluster.Image()
	topics = slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return img.TopicByName(topic) != nil })
	if len(topics) == 0 {
		return &adminv1.ResyncMirrorResponse{}, nil
	}
	m, err := findMirror(img, name)
	if err != nil {
		return nil, err
	}
	from, err := s.connect(ctx, m)
	if err != nil {
		return nil, err
	}
	req := &mirrorv1.PreviewSchemasRequest{SourceClusterId: m.GetSourceClusterId(), Topics: topics, Resync: true}
	return &adminv1.ResyncMirrorResponse{SchemaChanges: s.schemaChanges(ctx, from, img, m, req)}, nil
}

// schemaChanges reports a failure as a change, because a registry that is unavailable must not prevent a failback.
func (s *Service) schemaChanges(
	ctx context.Context, from *source.Client, img *metadata.Image, m *clusterv1.Mirror, req *mirrorv1.PreviewSchemasRequest,
) [][]byte {
	reader := schemaReader(img, m, req.GetSourceClusterId())
	if reader == nil || img.TopicByName(metadata.SchemaRegistryTopic) == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(client.MillisLeft(ctx))*time.Millisecond)
	defer cancel()
	req.Mirror = reader.GetName()
	resp, err := s.previewSchemas(ctx, from, img, m, req)
	if err != nil {
		return [][]byte{fmt.Appendf(nil, "the displaced schema versions are unknown: %s", status.Convert(err).Message())}
	}
	return resp.GetChanges()
}

func (s *Service) previewSchemas(
	ctx context.Context, from *source.Client, img *metadata.Image, m *clusterv1.Mirror, req *mirrorv1.PreviewSchemasRequest,
) (*mirrorv1.PreviewSchemasResponse, error) {
	selection, err := mirror.NewSelection(m)
	if err != nil {
		return nil, err
	}
	listed, err := selectedTopics(ctx, from, selection)
	if err != nil {
		return nil, err
	}
	req.Topics = append(req.Topics, newCopies(img, m, listed)...)
	return s.o.PreviewSchemas(ctx, img, req)
}

// newCopies returns the source's listed topics that a mirror will create once it is reopened.
func newCopies(img *metadata.Image, m *clusterv1.Mirror, listed map[string]metadata.ID) (names []string) {
	for name, id := range listed {
		if img.TopicByName(name) == nil && !img.DeletedAfterCutover(m.GetName(), name, id[:]) {
			names = append(names, name)
		}
	}
	return names
}

// schemaReader returns a mirror that copies a source's schemas once a mirror is reopened, or nil. One does that for all of a source.
func schemaReader(img *metadata.Image, reopened *clusterv1.Mirror, cluster string) *clusterv1.Mirror {
	candidates := []*clusterv1.Mirror{reopened}
	for _, m := range img.Mirrors() {
		if m.GetName() != reopened.GetName() && m.GetSourceClusterId() == cluster && !img.MirrorIsComplete(m) {
			candidates = append(candidates, m)
		}
	}
	for _, m := range candidates {
		if selection, err := mirror.NewSelection(m); err == nil && selection.Schemas() {
			return m
		}
	}
	return nil
}
