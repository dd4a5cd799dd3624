package broker

import (
	"context"
	"encoding/hex"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// Mirrors describes mirrors and their sources, and plans the changes that depend on a source. The broker authorizes
// the requests, and submits and audits the commands. Each context has a deadline.
type Mirrors interface {
	PlanCreate(ctx context.Context, req *adminv1.CreateMirrorRequest) (*clusterv1.Command, *adminv1.CreateMirrorResponse, error)
	PlanReverse(ctx context.Context, req *adminv1.ReverseMirrorRequest) ([]*clusterv1.Command, *adminv1.ReverseMirrorResponse, error)
	PlanResync(ctx context.Context, req *adminv1.ResyncMirrorRequest) (*clusterv1.Command, error)
	Describe(ctx context.Context, name string) ([]*adminv1.MirrorDescription, error)
	Cutovers(ctx context.Context, sourceID string) (*adminv1.DescribeCutoversResponse, error)
	Inspect(ctx context.Context, req *adminv1.InspectSourceRequest) (*adminv1.InspectSourceResponse, error)
	Read(ctx context.Context, req *adminv1.ReadSourceRequest) (*adminv1.ReadSourceResponse, error)
}

// mirrorTimeoutMillis is the default timeout. It is below the 10 seconds that clients commonly wait.
const mirrorTimeoutMillis = 8000

func (c *call) withMirrorTimeout(millis int32) (context.Context, context.CancelFunc) {
	if millis <= 0 {
		millis = mirrorTimeoutMillis
	}
	return c.withTimeout(millis)
}

func (c *call) submitMirror(ctx context.Context, commands ...*clusterv1.Command) error {
	for _, cmd := range commands {
		if _, err := c.submit(ctx, cmd); err != nil {
			return metadata.Errorf(submitCode(err), "%s", err)
		}
	}
	return nil
}

// mirrorCommand serves an operation that is one command and has no result.
func (c *call) mirrorCommand(timeoutMillis int32, cmd *clusterv1.Command) (*adminv1.Response, error) {
	ctx, cancel := c.withMirrorTimeout(timeoutMillis)
	defer cancel()
	return &adminv1.Response{}, c.submitMirror(ctx, cmd)
}

func (s *session) hidesTopic(name string) bool { return !s.allowed(acl.Describe, acl.Topic, name) }

func (s *session) hidesGroup(name []byte) bool {
	return !s.allowed(acl.Describe, acl.Group, string(name))
}

func (b *Broker) createMirror(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetCreateMirror()
	ctx, cancel := c.withMirrorTimeout(r.GetTimeoutMs())
	defer cancel()
	began := time.Now()
	cmd, result, err := b.opts.Mirrors.PlanCreate(ctx, r)
	c.awaited(began)
	if err == nil && !r.GetValidateOnly() {
		err = c.submitMirror(ctx, cmd)
	}
	if err != nil {
		return nil, err
	}
	result.Topics, result.Conflicts = slices.DeleteFunc(result.Topics, c.session.hidesTopic), slices.DeleteFunc(result.Conflicts, c.session.hidesTopic)
	return &adminv1.Response{Result: &adminv1.Response_CreateMirror{CreateMirror: result}}, nil
}

func (b *Broker) alterMirror(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetAlterMirror()
	return c.mirrorCommand(r.GetTimeoutMs(), &clusterv1.Command{Kind: &clusterv1.Command_PutMirror{PutMirror: &clusterv1.PutMirror{Mirror: r.GetMirror()}}})
}

func (b *Broker) deleteMirror(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetDeleteMirror()
	return c.mirrorCommand(r.GetTimeoutMs(), &clusterv1.Command{Kind: &clusterv1.Command_DeleteMirror{DeleteMirror: &clusterv1.DeleteMirror{Name: r.GetMirror()}}})
}

func (b *Broker) changeMirror(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetChangeMirror()
	change := &clusterv1.ChangeMirror{Mirror: r.GetMirror(), Action: r.GetAction(), Topics: r.GetTopics(), NowMs: b.opts.Clock.NowMillis()}
	return c.mirrorCommand(r.GetTimeoutMs(), &clusterv1.Command{Kind: &clusterv1.Command_ChangeMirror{ChangeMirror: change}})
}

func (b *Broker) resyncMirror(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetResyncMirror()
	if err := c.session.authorize(acl.Describe, acl.Topic, r.GetTopic()); err != nil {
		return nil, err
	}
	ctx, cancel := c.withMirrorTimeout(r.GetTimeoutMs())
	defer cancel()
	began := time.Now()
	cmd, err := b.opts.Mirrors.PlanResync(ctx, r)
	c.awaited(began)
	if err == nil && r.GetAccept() {
		err = c.submitMirror(ctx, cmd)
	}
	return &adminv1.Response{}, err
}

func (b *Broker) reverseMirror(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetReverseMirror()
	for _, name := range r.GetTopics() {
		if err := c.session.authorize(acl.Describe, acl.Topic, name); err != nil {
			return nil, err
		}
	}
	ctx, cancel := c.withMirrorTimeout(r.GetTimeoutMs())
	defer cancel()
	began := time.Now()
	commands, result, err := b.opts.Mirrors.PlanReverse(ctx, r)
	c.awaited(began)
	if err != nil {
		return nil, err
	}
	// A topic that the preview omits must not be truncated.
	if slices.ContainsFunc(result.Topics, func(t *adminv1.ReverseMirrorResponse_Topic) bool { return c.session.hidesTopic(t.GetName()) }) {
		return nil, metadata.Errorf(codeTopicAuthorizationFailed, "the failback includes a topic on which you lack DESCRIBE permission; name the topics to reverse")
	}
	result.Reversed = slices.DeleteFunc(result.Reversed, c.session.hidesTopic)
	maps.DeleteFunc(result.Skipped, func(name, _ string) bool { return c.session.hidesTopic(name) })
	if r.GetAccept() {
		err = c.submitMirror(ctx, commands...)
	}
	return &adminv1.Response{Result: &adminv1.Response_ReverseMirror{ReverseMirror: result}}, err
}

func (b *Broker) describeMirrors(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	defer c.awaited(time.Now())
	ctx, cancel := c.withMirrorTimeout(0)
	defer cancel()
	list, err := b.opts.Mirrors.Describe(ctx, req.GetDescribeMirrors().GetMirror())
	for _, d := range list {
		omitHiddenOfMirror(c.session, d)
	}
	return &adminv1.Response{Result: &adminv1.Response_DescribeMirrors{DescribeMirrors: &adminv1.DescribeMirrorsResponse{Mirrors: list}}}, err
}

func omitHiddenOfMirror(s *session, d *adminv1.MirrorDescription) {
	d.Topics = slices.DeleteFunc(d.Topics, func(t *adminv1.MirroredTopic) bool {
		if !s.hidesTopic(t.GetName()) {
			return false
		}
		d.HiddenTopics++
		if slices.ContainsFunc(t.GetPartitions(), func(p *adminv1.MirroredPartition) bool {
			return p.GetState().GetPhase() != clusterv1.MirrorPhase_MIRROR_PHASE_OPEN
		}) {
			d.HiddenReadOnly++
		}
		return true
	})
	if d.Sync == nil {
		return
	}
	// The status may be shared. A hidden note keeps its kind, so that a blocked promotion still shows a cause.
	visible := &mirrorv1.SyncStatus{SyncedMs: d.Sync.GetSyncedMs()}
	for _, n := range d.Sync.GetNotes() {
		if hidden := n.GetTopic() != "" && s.hidesTopic(n.GetTopic()); hidden || len(n.GetGroup()) > 0 && s.hidesGroup(n.GetGroup()) {
			anonymous := &mirrorv1.SyncStatus_Note{Kind: n.GetKind(), Message: []byte("a topic or group on which you lack DESCRIBE permission")}
			if !hidden {
				anonymous.Topic = n.GetTopic()
			}
			n = anonymous
		}
		visible.Notes = append(visible.Notes, n)
	}
	d.Sync = visible
}

func (b *Broker) describeCutovers(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	defer c.awaited(time.Now())
	ctx, cancel := c.withMirrorTimeout(0)
	defer cancel()
	result, err := b.opts.Mirrors.Cutovers(ctx, req.GetDescribeCutovers().GetSourceClusterId())
	if err != nil {
		return nil, err
	}
	result.Topics = slices.DeleteFunc(result.Topics, func(t *adminv1.MirroredTopic) bool { return c.session.hidesTopic(t.GetName()) })
	return &adminv1.Response{Result: &adminv1.Response_DescribeCutovers{DescribeCutovers: result}}, nil
}

func (b *Broker) inspectSource(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetInspectSource()
	for _, name := range r.GetTopics() {
		if err := c.session.authorize(acl.DescribeConfigs, acl.Topic, name); err != nil {
			return nil, err
		}
	}
	for _, name := range r.GetGroups() {
		if err := c.session.authorize(acl.Describe, acl.Group, string(name)); err != nil {
			return nil, err
		}
	}
	defer c.awaited(time.Now())
	ctx, cancel := c.withMirrorTimeout(r.GetTimeoutMs())
	defer cancel()
	result, err := b.opts.Mirrors.Inspect(ctx, r)
	if err != nil {
		return nil, err
	}
	result.Topics = slices.DeleteFunc(result.Topics, func(t *adminv1.InspectSourceResponse_Topic) bool { return c.session.hidesTopic(t.GetName()) })
	result.Groups = slices.DeleteFunc(result.Groups, func(g *adminv1.InspectSourceResponse_Group) bool { return c.session.hidesGroup(g.GetName()) })
	for _, g := range result.Groups {
		g.Offsets = slices.DeleteFunc(g.Offsets, func(o *adminv1.InspectSourceResponse_Offset) bool { return c.session.hidesTopic(o.GetTopic()) })
	}
	return &adminv1.Response{Result: &adminv1.Response_InspectSource{InspectSource: result}}, nil
}

func (b *Broker) readSource(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetReadSource()
	if err := c.session.authorize(acl.Read, acl.Topic, r.GetTopic()); err != nil {
		return nil, err
	}
	// After the cutover, the source may have records that this cluster's readers were never meant to get.
	if t := b.ctl.Image().TopicByName(r.GetTopic()); t == nil || !t.Mirroring() {
		if err := c.session.authorizeCluster(acl.Alter); err != nil {
			return nil, err
		}
	}
	defer c.awaited(time.Now())
	ctx, cancel := c.withMirrorTimeout(r.GetTimeoutMs())
	defer cancel()
	result, err := b.opts.Mirrors.Read(ctx, r)
	return &adminv1.Response{Result: &adminv1.Response_ReadSource{ReadSource: result}}, err
}

// mirrorChanges describes a command on mirrors for the audit log.
func mirrorChanges(cmd *clusterv1.Command) (list []change) {
	add := func(action, name string, more ...string) {
		list = append(list, change{action: action, name: name, more: more, op: acl.Alter, on: acl.Cluster})
	}
	switch k := cmd.GetKind().(type) {
	case *clusterv1.Command_PutMirror:
		m, action := k.PutMirror.GetMirror(), "alter mirror"
		if k.PutMirror.GetCreate() {
			action = "create mirror"
		}
		add(action, m.GetName(), "source", m.GetSourceClusterId(),
			"topics", strings.Join(m.GetTopics(), " "), "exclude_topics", strings.Join(m.GetExcludeTopics(), " "),
			"groups", strings.Join(m.GetGroups(), " "), "exclude_groups", strings.Join(m.GetExcludeGroups(), " "),
			"acls", strconv.FormatBool(m.GetAcls()), "quotas", strconv.FormatBool(m.GetQuotas()),
			"max_bytes_per_second", strconv.FormatInt(m.GetMaxBytesPerSecond(), 10))
	case *clusterv1.Command_DeleteMirror:
		add("delete mirror", k.DeleteMirror.GetName())
	case *clusterv1.Command_ChangeMirror:
		action := strings.ToLower(strings.TrimPrefix(k.ChangeMirror.GetAction().String(), "ACTION_")) + " mirror"
		for _, topic := range k.ChangeMirror.GetTopics() {
			add(action, k.ChangeMirror.GetMirror(), "topic", topic)
		}
		if len(list) == 0 {
			add(action, k.ChangeMirror.GetMirror())
		}
	case *clusterv1.Command_SyncMirrorTopic:
		add("resync mirror", k.SyncMirrorTopic.GetMirror(), "topic", k.SyncMirrorTopic.GetTopic().GetName())
	case *clusterv1.Command_ReverseMirrorTopic:
		r := k.ReverseMirrorTopic
		var offsets []string
		for _, p := range r.GetPoints() {
			offsets = append(offsets, strconv.FormatInt(p.GetOffset(), 10))
		}
		add("reverse mirror", r.GetMirror(), "topic_id", hex.EncodeToString(r.GetTopicId()), "offsets", strings.Join(offsets, ","))
	}
	return list
}
