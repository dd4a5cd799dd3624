package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/metasync"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Inspect reads the source's metadata for a verification.
func (s *Service) Inspect(ctx context.Context, req *adminv1.InspectSourceRequest) (*adminv1.InspectSourceResponse, error) {
	img, err := s.image(ctx)
	if err != nil {
		return nil, err
	}
	m, err := findMirror(img, req.GetMirror())
	if err != nil {
		return nil, err
	}
	selection, err := mirror.NewSelection(m)
	if err != nil {
		return nil, err
	}
	for _, name := range req.GetTopics() {
		if _, err := findTopic(img, m, name); err != nil {
			return nil, err
		}
	}
	var groups []string
	for _, name := range req.GetGroups() {
		if groups = append(groups, string(name)); !selection.Group(string(name)) {
			return nil, invalidf("mirror %s does not select group %q", m.GetName(), name)
		}
	}
	client, err := s.connect(ctx, m)
	if err != nil {
		return nil, err
	}
	result := &adminv1.InspectSourceResponse{}
	if len(req.GetTopics()) == 0 && len(groups) == 0 {
		result, err = listSource(ctx, client, m, selection, img.ClusterID())
	} else if result.Topics, err = inspectTopics(ctx, client, req.GetTopics()); err == nil {
		result.Groups, err = inspectGroups(ctx, client, groups, func(topic string) bool {
			_, err := findTopic(img, m, topic)
			return err == nil
		})
	}
	if err != nil {
		return nil, s.sourceError(m.GetName(), err)
	}
	return result, nil
}

func listSource(ctx context.Context, client *source.Client, m *clusterv1.Mirror, selection mirror.Selection, ownID string,
) (*adminv1.InspectSourceResponse, error) {
	result := &adminv1.InspectSourceResponse{}
	ids, err := copiableTopics(ctx, client, selection, ownID)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(ids)) {
		result.Topics = append(result.Topics, &adminv1.InspectSourceResponse_Topic{Name: name})
	}
	groups, err := kadm.NewClient(client.Client).ListGroups(ctx)
	for _, g := range groups.Sorted() {
		if selection.Group(g.Group) && g.ProtocolType != "share" {
			result.Groups = append(result.Groups, &adminv1.InspectSourceResponse_Group{Name: []byte(g.Group), Active: g.State != "Empty"})
		}
	}
	if err != nil || len(m.GetGroups()) == 0 {
		return result, err
	}
	if err := metasync.CheckGroupListing(ctx, client, groups.Groups(), selection.Group); err != nil {
		result.GroupsError = err.Error() // the topics can still be compared
	}
	return result, nil
}

func inspectTopics(ctx context.Context, client *source.Client, names []string) (topics []*adminv1.InspectSourceResponse_Topic, err error) {
	admin := kadm.NewClient(client.Client)
	logEnds := func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
		return mirrors.LogEnds(ctx, admin, topics...)
	}
	for _, name := range names {
		t := &adminv1.InspectSourceResponse_Topic{Name: name}
		topics = append(topics, t)
		if t.Topic, err = metasync.DescribeTopic(ctx, client, name); errors.Is(err, kerr.UnknownTopicOrPartition) {
			continue
		}
		if err == nil {
			t.LogStarts, err = offsetsOf(ctx, admin.ListStartOffsets, name)
		}
		if err == nil {
			t.LogEnds, err = offsetsOf(ctx, logEnds, name)
		}
		if err == nil {
			t.HighWatermarks, err = offsetsOf(ctx, admin.ListEndOffsets, name)
		}
		if err != nil {
			return nil, fmt.Errorf("topic %s: %w", name, err)
		}
	}
	return topics, nil
}

func offsetsOf(ctx context.Context, list func(context.Context, ...string) (kadm.ListedOffsets, error), topic string) ([]int64, error) {
	listed, err := list(ctx, topic)
	offsets := make([]int64, len(listed[topic]))
	for i := range offsets {
		offsets[i] = listed[topic][int32(i)].Offset
	}
	return offsets, cmp.Or(err, listed.Error())
}

func inspectGroups(ctx context.Context, client *source.Client, names []string, mirrored func(topic string) bool) (groups []*adminv1.InspectSourceResponse_Group, err error) {
	if len(names) == 0 {
		return nil, nil
	}
	for name, r := range kadm.NewClient(client.Client).FetchManyOffsets(ctx, names...) {
		if err := cmp.Or(r.Err, r.Fetched.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return nil, fmt.Errorf("group %q: %w", name, err)
		}
		g := &adminv1.InspectSourceResponse_Group{Name: []byte(name)}
		for _, o := range r.Fetched.Sorted() {
			if o.At >= 0 && mirrored(o.Topic) {
				g.Offsets = append(g.Offsets, &adminv1.InspectSourceResponse_Offset{Topic: o.Topic, Partition: o.Partition, Offset: o.At, Metadata: []byte(o.Metadata)})
			}
		}
		groups = append(groups, g)
	}
	return groups, nil
}

// Read fetches records from the source of a mirrored topic.
func (s *Service) Read(ctx context.Context, req *adminv1.ReadSourceRequest) (*adminv1.ReadSourceResponse, error) {
	log, err := sourceLog(s.o.Cluster.Image(), req)
	if err != nil {
		return nil, err
	}
	var slot *readSlot
	select {
	case slot = <-s.free:
	case <-ctx.Done():
		return nil, metadata.Errorf(metadata.CodeRequestTimedOut, "node %d is busy with other verifications; try again", s.o.NodeID)
	}
	defer func() { s.free <- slot }()
	client, err := slot.readers.get(s.o.Sources, req.GetMirror())
	if err != nil {
		return nil, s.sourceError(req.GetMirror(), err)
	}
	result, err := slot.fetcher.Fetch(ctx, client, log, req.GetOffset(), req.GetReadCommitted())
	switch {
	case errors.Is(err, kerr.OffsetOutOfRange):
		return nil, metadata.Errorf(kerr.OffsetOutOfRange.Code, "the source has no offset %d", req.GetOffset())
	case err != nil:
		return nil, s.sourceError(req.GetMirror(), err)
	}
	return result, nil
}

// sourceLog returns the partition that a request reads. The preview of a failback names its IDs, because it precedes
// the mirror.
func sourceLog(img *metadata.Image, req *adminv1.ReadSourceRequest) (mirrors.Log, error) {
	log := mirrors.Log{ClusterID: req.GetSourceClusterId(), Topic: req.GetTopic(), TopicID: req.GetSourceTopicId(), Partition: req.GetPartition()}
	if log.ClusterID != "" {
		if err := controller.CheckMirrorName(req.GetMirror()); err != nil { // the name becomes part of a path
			return log, err
		}
		return log, nil
	}
	m, err := findMirror(img, req.GetMirror())
	if err != nil {
		return log, err
	}
	t, err := findTopic(img, m, req.GetTopic())
	if err != nil {
		return log, err
	}
	log.ClusterID, log.TopicID = t.Mirror.GetSourceClusterId(), t.Mirror.GetSourceTopicId()
	return log, nil
}
