package broker

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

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
	// SkipLost lets the restore of a partition that this broker leads continue without lost ranges.
	SkipLost(t *metadata.Topic, partition int32, ranges []*adminv1.LostRange) error
}

// restoreTopic responds when the topic exists. Its leaders download the records afterward.
func (b *Broker) restoreTopic(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetRestoreTopic()
	// Under another name, the records would escape the ACLs of the original one.
	if err := c.session.authorize(acl.Read, acl.Topic, r.GetTopic()); err != nil {
		return nil, err
	}
	if err := c.session.authorizeCreation(cmp.Or(r.GetNewName(), r.GetTopic())); err != nil {
		return nil, err
	}
	if b.opts.Restores == nil {
		return nil, metadata.Errorf(codeInvalidRequest, "node %d is a dedicated controller; send the request to a broker", b.opts.NodeID)
	}
	ctx, cancel := c.withTimeout(r.GetTimeoutMs())
	defer cancel()
	began := time.Now()
	cmd, result, err := b.opts.Restores.Plan(ctx, r)
	c.awaited(began)
	if err != nil {
		return nil, err
	}
	answer, err := c.submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_RestoreTopic{RestoreTopic: cmd}})
	if err != nil {
		return nil, metadata.Errorf(submitCode(err), "%s", err)
	}
	t := b.ctl.Image().TopicByName(cmd.GetName())
	for _, created := range answer.GetCreateTopics().GetTopics() {
		if t != nil && bytes.Equal(t.ID[:], created.GetTopicId()) {
			result.Restore, result.ReplicationFactor = b.opts.Restores.Describe(t), created.GetReplicationFactor()
			omitDeniedGroups(c.session, result)
			return &adminv1.Response{Result: &adminv1.Response_RestoreTopic{RestoreTopic: result}}, nil
		}
	}
	return nil, metadata.Errorf(codeUnknownServerError, "topic %s was created, but is missing from the metadata of broker %d; run 'chronik-server backup status'",
		cmd.GetName(), b.opts.NodeID)
}

func omitDeniedGroups(s *session, result *adminv1.RestoreTopicResponse) {
	denied := map[string]bool{}
	result.Offsets = slices.DeleteFunc(result.Offsets, func(o *adminv1.RestoreTopicResponse_Offset) bool {
		group := string(o.GetGroup())
		if !s.allowed(acl.Read, acl.Group, group) {
			denied[group] = true
		}
		return denied[group]
	})
	result.DeniedGroups = int32(len(denied))
}

// describeRestores returns the topics that are being restored or copied, or whose retention is still paused.
func (b *Broker) describeRestores(c *call, _ *adminv1.Request) (*adminv1.Response, error) {
	result, now := &adminv1.DescribeRestoresResponse{}, b.opts.Clock.NowMillis()
	for t := range b.ctl.Image().Topics() {
		if t.Restore == nil || b.opts.Restores == nil || !c.session.allowed(acl.Describe, acl.Topic, t.Name) {
			continue
		}
		status := b.opts.Restores.Describe(t)
		if t.Restore.Active() || len(status.GetCopying()) > 0 || now < status.GetRetentionResumesMs() {
			result.Topics = append(result.Topics, status)
		}
	}
	slices.SortFunc(result.Topics, func(a, b *adminv1.TopicRestore) int { return strings.Compare(a.GetTopic(), b.GetTopic()) })
	return &adminv1.Response{Result: &adminv1.Response_DescribeRestores{DescribeRestores: result}}, nil
}

// skipLost records the operator's consent to the loss of records. It stops at the first partition that it rejects.
func (b *Broker) skipLost(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	for _, p := range req.GetSkipLost().GetPartitions() {
		var t *metadata.Topic
		if id := p.GetTopicId(); len(id) == len(metadata.ID{}) {
			t = b.ctl.Image().TopicByID(metadata.ID(id))
		}
		if t == nil || t.Restore == nil || b.opts.Restores == nil || !c.session.allowed(acl.Describe, acl.Topic, t.Name) {
			return nil, metadata.Errorf(codeInvalidRequest, "node %d is not restoring the topic; run the command again", b.opts.NodeID)
		}
		if err := b.opts.Restores.SkipLost(t, p.GetPartition(), p.GetRanges()); err != nil {
			return nil, err
		}
		for _, r := range p.GetRanges() {
			c.session.auditCallback(change{action: "skip lost records", name: t.Name, op: acl.Alter, on: acl.Cluster, more: []string{
				"partition", fmt.Sprint(p.GetPartition()), "offsets", describeLost(r),
			}})(nil)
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
