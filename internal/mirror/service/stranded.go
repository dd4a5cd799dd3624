package service

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// This file finds the records that a failback leaves behind in the topics that it does not reverse. They are lost
// when the operator deletes such a topic to have it copied, and applications that use the other cluster lack them.

// stranded returns where a skipped topic diverges from the other cluster's. It returns nil if that cluster has not
// taken over from this one.
func stranded(local *metadata.Topic, remote *adminv1.MirroredTopic, otherID string) *adminv1.ReverseMirrorResponse_Topic {
	switch {
	case local == nil || local.ReadOnly():
		return nil
	case !bytes.Equal(local.ID[:], remote.GetOrigin().GetSourceTopicId()):
		return divergence(local, nil, nil)
	case !isCutOver(remote) || !isComplete(remote) || tookOverLater(local, remote, otherID):
		return nil
	}
	return divergence(local, remote.GetPartitions(), remote.GetTopicId())
}

// isRelated reports whether a result of stranded shares records with the other cluster's topic.
func isRelated(t *adminv1.ReverseMirrorResponse_Topic) bool { return len(t.GetSourceTopicId()) > 0 }

// addUnrelated adds the other cluster's topics that the mirror leaves there. Unless the request names topics, it also adds the
// selected local topics that the other cluster has no copy of. They were created shortly before the failover, or deleted there since.
func (s *Service) addUnrelated(
	ctx context.Context, client *source.Client, img *metadata.Image, m *clusterv1.Mirror, namesTopics bool,
	other *adminv1.DescribeCutoversResponse, result *adminv1.ReverseMirrorResponse,
) error {
	selection, err := mirror.NewSelection(m)
	if err != nil {
		return err
	}
	listed, err := selectedTopics(ctx, client, mirror.AllTopics())
	if err != nil {
		return s.sourceError(m.GetName(), err)
	}
	copied, deleted, superseded := map[string]bool{}, map[string]bool{}, setOf(result.GetSuperseded())
	for _, message := range other.GetDeletedEntries() {
		e := metadata.MirrorEntryOf(message)
		if t := img.TopicByName(e.Topic); t != nil && t.ID == e.SourceTopicID {
			deleted[t.Name] = true
		}
	}
	for _, t := range other.GetTopics() {
		copied[t.GetName()] = true
	}
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		switch id := listed[name]; {
		case !selection.Topic(name) && (!copied[name] || !namesTopics && img.TopicByName(name) == nil):
			delete(result.Skipped, name) // its exclusion is the remedy
			result.Unselected = append(result.Unselected, name)
		case copied[name]:
		case !namesTopics && img.TopicByName(name) == nil && img.DeletedAfterCutover(m.GetName(), name, id[:]):
			result.Skipped[name] = reasonDeleted(m.GetName(), name)
		}
	}
	if namesTopics {
		return nil
	}
	for t := range img.Topics() {
		switch _, exists := listed[t.Name]; {
		case copied[t.Name] || !selection.Topic(t.Name) || t.ReadOnly():
		case !exists:
			result.LocalOnly = append(result.LocalOnly, t.Name)
		case listed[t.Name] == t.ID && t.SeenFrom(other.GetClusterId()) == nil:
			result.Skipped[t.Name] = "the other cluster has a topic with its ID, but no cutover from this cluster, so all of its records count as lost, " +
				"although that cluster may have most of them; save them with --save, and replay only the missing ones; " + deleteObsolete
			result.Stranded = append(result.Stranded, divergence(t, nil, nil))
		case deleted[t.Name]:
			result.Skipped[t.Name] = "the other cluster has recreated it; " + deleteObsolete
			result.Stranded = append(result.Stranded, divergence(t, nil, nil))
		case t.SeenFrom(other.GetClusterId()) != nil && !superseded[t.Name]:
			result.Skipped[t.Name] = reasonTookOver
		default:
			result.Skipped[t.Name] = "the other cluster has an unrelated topic of this name; if the applications use that one, " +
				"delete this one to copy it, and otherwise exclude it"
			result.Stranded = append(result.Stranded, divergence(t, nil, nil))
		}
	}
	adviseResync(img, m, listed, result)
	if !other.GetOmitsTopics() {
		return nil
	}
	if err := skipDenied(ctx, client, result); err != nil {
		return s.sourceError(m.GetName(), err)
	}
	return nil
}

// skipDenied finds the topics that only seem to be local. A listing omits the topics that the user may not describe, but
// a request by name is denied.
func skipDenied(ctx context.Context, client *source.Client, result *adminv1.ReverseMirrorResponse) error {
	described, err := requestTopics(ctx, client, result.GetLocalOnly())
	for name, t := range described {
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			result.Skipped[name] = "the other cluster denies access to it, and may have newer records; " +
				"grant READ and DESCRIBE_CONFIGS there to the mirror's user, or exclude it"
		}
	}
	result.LocalOnly = slices.DeleteFunc(result.LocalOnly, func(name string) bool { return result.Skipped[name] != "" })
	return err
}

// requestTopics returns the other cluster's metadata of some topics, by name.
func requestTopics(ctx context.Context, client *source.Client, names []string) (map[string]kmsg.MetadataResponseTopic, error) {
	if len(names) == 0 {
		return nil, nil
	}
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	described := map[string]kmsg.MetadataResponseTopic{}
	for _, t := range resp.Topics {
		if t.Topic != nil {
			described[*t.Topic] = t
		}
	}
	return described, nil
}

// adviseResync completes the remedies of the skipped topics that a mirror would not copy, because it remembers the deletion of
// an earlier topic with that name. The command does that for the topics that are cut over themselves.
func adviseResync(img *metadata.Image, m *clusterv1.Mirror, listed map[string]metadata.ID, result *adminv1.ReverseMirrorResponse) {
	for _, name := range topicNames(result.GetStranded()) {
		id := listed[name]
		if img.DeletedAfterCutover(m.GetName(), name, id[:]) && !img.TopicByName(name).CutOverFrom(m.GetSourceClusterId()) {
			result.Skipped[name] += fmt.Sprintf("; after its deletion, run 'chronik-server mirror resync %s %s --accept'", m.GetName(), name)
		}
	}
}
