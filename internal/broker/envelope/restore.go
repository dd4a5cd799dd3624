package envelope

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Restores plans topic restores, and reports the progress of all restores.
type Restores interface {
	// Plan returns the command that starts a restore, and the part of the response that the point determines.
	Plan(ctx context.Context, req *adminv1.RestoreTopicRequest) (*clusterv1.RestoreTopic, *adminv1.RestoreTopicResponse, error)
	// Describe returns the state of a topic that has a metadata.Restore.
	Describe(t *metadata.Topic) *adminv1.TopicRestore
	// PausedUntil returns when the pause of retention ends in any topic, or 0.
	PausedUntil(t *metadata.Topic) int64
	// SkipLost lets the restore of a partition continue without lost ranges whenever this broker leads it.
	SkipLost(t *metadata.Topic, partition int32, ranges []*adminv1.LostRange) error
}

// restoreTopic responds when the topic exists. Its leaders download the records afterward.
func (s *Server) restoreTopic(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetRestoreTopic()
	// Under another name, the records would escape the ACLs of the original one.
	if err := c.Authorize(acl.Read, acl.Topic, r.GetTopic()); err != nil {
		return nil, err
	}
	if err := c.authorizeCreation(cmp.Or(r.GetNewName(), r.GetTopic())); err != nil {
		return nil, err
	}
	if s.Restores == nil {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "node %d is a dedicated controller; send the request to a broker", s.NodeID)
	}
	cmd, result, err := s.Restores.Plan(c.ctx, r)
	if err != nil {
		return nil, err
	}
	decision, err := c.Submit(c.ctx, &clusterv1.Command{Kind: &clusterv1.Command_RestoreTopic{RestoreTopic: cmd}})
	if err != nil {
		return nil, err
	}
	t := s.Image().TopicByName(cmd.GetName())
	for _, created := range decision.GetCreateTopics().GetTopics() {
		if t != nil && bytes.Equal(t.ID[:], created.GetTopicId()) {
			result.Restore, result.ReplicationFactor = s.Restores.Describe(t), created.GetReplicationFactor()
			omitDeniedGroups(c, result)
			return &adminv1.Response{Result: &adminv1.Response_RestoreTopic{RestoreTopic: result}}, nil
		}
	}
	return nil, metadata.Errorf(metadata.CodeUnknownServerError, "topic %s was created, but is missing from the metadata of broker %d; run 'chronik-server backup status'",
		cmd.GetName(), s.NodeID)
}

func omitDeniedGroups(c *call, result *adminv1.RestoreTopicResponse) {
	denied := map[string]bool{}
	isDenied := func(o *adminv1.RestoreTopicResponse_Offset) bool {
		group := string(o.GetGroup())
		if !c.Allowed(acl.Read, acl.Group, group) {
			denied[group] = true
		}
		return denied[group]
	}
	result.Offsets = slices.DeleteFunc(result.Offsets, isDenied)
	result.ShareOffsets = slices.DeleteFunc(result.ShareOffsets, isDenied)
	result.DeniedGroups = int32(len(denied))
}

// describeRestores returns the topics that are being restored or copied, or whose retention is still paused.
func (s *Server) describeRestores(c *call, _ *adminv1.Request) (*adminv1.Response, error) {
	result, now := &adminv1.DescribeRestoresResponse{}, s.Clock.NowMillis()
	for t := range s.Image().Topics() {
		if t.Restore == nil || s.Restores == nil || !c.Allowed(acl.Describe, acl.Topic, t.Name) {
			continue
		}
		status := s.Restores.Describe(t)
		if t.Restore.Active() || len(status.GetCopying()) > 0 || now < status.GetRetentionResumesMs() {
			result.Topics = append(result.Topics, status)
		}
	}
	slices.SortFunc(result.Topics, func(a, b *adminv1.TopicRestore) int { return strings.Compare(a.GetTopic(), b.GetTopic()) })
	return &adminv1.Response{Result: &adminv1.Response_DescribeRestores{DescribeRestores: result}}, nil
}

func (s *Server) listRestoredStates(c *call, _ *adminv1.Request) (*adminv1.Response, error) {
	var list []*adminv1.RestoredState
	for t := range s.Image().Topics() {
		var barriers []*clusterv1.MirrorBarrier
		for _, p := range t.Partitions {
			if p.Barrier.Offset > 0 {
				barriers = append(barriers, &clusterv1.MirrorBarrier{Partition: p.Index, Offset: p.Barrier.Offset, LeaderEpoch: p.Barrier.LeaderEpoch})
			}
		}
		until := t.Mirror.GetRetainUntilMs() // a copy passes its source's pause on
		if !t.Mirroring() && s.Restores != nil {
			until = s.Restores.PausedUntil(t)
		}
		if until <= s.Clock.NowMillis() {
			until = 0
		}
		if (len(barriers) > 0 || until > 0) && c.Allowed(acl.Describe, acl.Topic, t.Name) {
			list = append(list, &adminv1.RestoredState{Topic: t.Name, TopicId: t.ID[:], Barriers: barriers, RetainUntilMs: until})
		}
	}
	return &adminv1.Response{Result: &adminv1.Response_ListRestoredStates{ListRestoredStates: &adminv1.ListRestoredStatesResponse{States: list}}}, nil
}

// skipLost records the operator's consent to the loss of records. It stops at the first partition that it rejects.
func (s *Server) skipLost(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	for _, p := range req.GetSkipLost().GetPartitions() {
		var t *metadata.Topic
		if id := p.GetTopicId(); len(id) == len(metadata.ID{}) {
			t = s.Image().TopicByID(metadata.ID(id))
		}
		if t == nil || t.Restore == nil || s.Restores == nil || !c.Allowed(acl.Describe, acl.Topic, t.Name) {
			return nil, metadata.Errorf(metadata.CodeInvalidRequest, "node %d is not restoring the topic; run the command again", s.NodeID)
		}
		if err := s.Restores.SkipLost(t, p.GetPartition(), p.GetRanges()); err != nil {
			return nil, err
		}
		for _, r := range p.GetRanges() {
			c.Audit("skip lost records", t.Name, nil, "partition", fmt.Sprint(p.GetPartition()), "offsets", describeLost(r))
		}
	}
	return &adminv1.Response{}, nil
}

func describeLost(r *adminv1.LostRange) string {
	offsets := fmt.Sprintf("%d to %d", r.GetStart(), r.GetEnd()-1)
	if r.GetTopic() == "" {
		return offsets
	}
	return fmt.Sprintf("%s of %s-%d", offsets, r.GetTopic(), r.GetPartition())
}
