package service

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/metasync"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// PlanCreate checks a new mirror against its source. ctx must have a deadline.
func (s *Service) PlanCreate(ctx context.Context, req *adminv1.CreateMirrorRequest) (*clusterv1.Command, *adminv1.CreateMirrorResponse, error) {
	img, err := s.image(ctx)
	if err != nil {
		return nil, nil, err
	}
	name := req.GetMirror().GetName()
	if img.Mirror(name) != nil {
		return nil, nil, metadata.Errorf(metadata.CodeDuplicateResource, "mirror %s already exists; 'chronik-server mirror alter' changes it", name)
	}
	selection, err := mirror.NewSelection(req.GetMirror())
	if err != nil {
		return nil, nil, invalidf("%v", err)
	}
	result := &adminv1.CreateMirrorResponse{ConflictRemedies: map[string]string{}}
	if result.SourceClusterId, result.UncheckedNodes, err = s.probeAll(ctx, img, name); err != nil {
		return nil, nil, err
	}
	m := newMirror(req.GetMirror(), result.GetSourceClusterId())
	client, err := s.connectProbed(ctx, name, m.GetSourceClusterId())
	if err != nil {
		return nil, nil, err
	}
	result.NoOldProducers = !mayHaveOldProducers(img, m.GetSourceClusterId())
	if !result.GetNoOldProducers() && !req.GetProducersRestarted() && !req.GetValidateOnly() {
		return nil, nil, errOldProducers
	}
	result.NoSourceAuthorizer = m.GetAcls() && lacksAuthorizer(ctx, client)
	ids, err := copiableTopics(ctx, client, selection, img.ClusterID())
	if err != nil {
		return nil, nil, s.sourceError(name, err)
	}
	for _, topic := range slices.Sorted(maps.Keys(ids)) {
		if img.TopicByName(topic) != nil || img.CollidingTopic(topic) != "" {
			result.Conflicts = append(result.Conflicts, topic)
			result.ConflictRemedies[topic] = mirror.ConflictRemedy(img, m, topic, ids[topic])
		} else {
			result.Topics = append(result.Topics, topic)
		}
	}
	result.Space, result.Risks = s.forecast(ctx, client, img, m, result.GetTopics())
	return createCommand(m), result, nil
}

// newMirror returns a running mirror with the settings of another.
func newMirror(m *clusterv1.Mirror, sourceID string) *clusterv1.Mirror {
	return &clusterv1.Mirror{
		Name: m.GetName(), SourceClusterId: sourceID,
		Topics: m.GetTopics(), ExcludeTopics: m.GetExcludeTopics(), Groups: m.GetGroups(), ExcludeGroups: m.GetExcludeGroups(),
		Acls: m.GetAcls(), Quotas: m.GetQuotas(), MaxBytesPerSecond: m.GetMaxBytesPerSecond(),
	}
}

func createCommand(m *clusterv1.Mirror) *clusterv1.Command {
	return &clusterv1.Command{Kind: &clusterv1.Command_PutMirror{PutMirror: &clusterv1.PutMirror{Mirror: m, Create: true}}}
}

// selectedTopics returns the IDs of the source's topics that a mirror selects, by name.
func selectedTopics(ctx context.Context, client *source.Client, selection mirror.Selection) (map[string]metadata.ID, error) {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	ids := map[string]metadata.ID{}
	for _, t := range resp.Topics {
		if t.Topic != nil && !t.IsInternal && t.ErrorCode != kerr.TopicAuthorizationFailed.Code && selection.Topic(*t.Topic) {
			ids[metadata.Clip(*t.Topic)] = t.TopicID
		}
	}
	return ids, nil
}

// copiableTopics is selectedTopics without the source's read-only copies of this cluster's topics.
func copiableTopics(ctx context.Context, client *source.Client, selection mirror.Selection, ownID string) (map[string]metadata.ID, error) {
	ids, err := selectedTopics(ctx, client, selection)
	if err != nil {
		return nil, err
	}
	copies, _ := metasync.ReadCopies(ctx, client, ownID) // most sources cannot respond, and the list is only shown
	maps.DeleteFunc(ids, func(name string, _ metadata.ID) bool { return copies.Topics[name] })
	return ids, nil
}

// PlanResync returns the command that replaces a stopped topic. The copy may be the last one, so the source must
// have the topic.
func (s *Service) PlanResync(ctx context.Context, req *adminv1.ResyncMirrorRequest) (*clusterv1.Command, error) {
	img, err := s.image(ctx)
	if err != nil {
		return nil, err
	}
	m, err := findMirror(img, req.GetMirror())
	if err != nil {
		return nil, err
	}
	if wasDeleted(img, m, req.GetTopic()) || isLeftOut(img, m, req.GetTopic()) {
		return s.planRevival(ctx, m, req.GetTopic())
	}
	t, err := findTopic(img, m, req.GetTopic())
	if err != nil {
		return nil, err
	}
	if t.Mirror.GetState() != clusterv1.MirrorState_MIRROR_STATE_STOPPED {
		return nil, invalidf("topic %s has not stopped; only a stopped topic can be copied again", t.Name)
	}
	client, err := s.connect(ctx, m)
	if err != nil {
		return nil, err
	}
	described, err := metasync.DescribeTopic(ctx, client, t.Name)
	if err != nil {
		return nil, invalidf("cannot describe topic %s at the source, so its copy is kept: %v", t.Name, source.Explain(err))
	}
	described.Configs = slices.DeleteFunc(described.Configs, func(c *clusterv1.MirrorSourceTopic_Config) bool {
		return mirror.IsValidationProperty(c.GetName()) // the next pass copies those that this cluster accepts
	})
	replace := &clusterv1.SyncMirrorTopic{Mirror: m.GetName(), Topic: described, ReplaceTopicId: t.ID[:]}
	return &clusterv1.Command{Kind: &clusterv1.Command_SyncMirrorTopic{SyncMirrorTopic: replace}}, nil
}
