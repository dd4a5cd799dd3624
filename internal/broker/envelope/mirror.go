package envelope

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// Mirrors describes mirrors and their sources, and plans the changes that depend on a source. The Server authorizes
// the requests, and submits and audits the commands. Each context has a deadline.
type Mirrors interface {
	PlanCreate(ctx context.Context, req *adminv1.CreateMirrorRequest) (*clusterv1.Command, *adminv1.CreateMirrorResponse, error)
	PlanReverse(ctx context.Context, req *adminv1.ReverseMirrorRequest) ([]*clusterv1.Command, *adminv1.ReverseMirrorResponse, error)
	PrepareReverse(ctx context.Context, plan *adminv1.ReverseMirrorResponse) error
	PlanUndo(ctx context.Context, req *adminv1.UndoCutoverRequest) ([]*clusterv1.Command, *adminv1.ReverseMirrorResponse, error)
	PrepareUndo(ctx context.Context, req *adminv1.UndoCutoverRequest, plan *adminv1.ReverseMirrorResponse) error
	Freeze(ctx context.Context, saved []*adminv1.SavedTopic, commands []*clusterv1.Command) (thaw func(), _ error)
	PlanResync(ctx context.Context, req *adminv1.ResyncMirrorRequest) (*clusterv1.Command, error)
	PreviewResync(ctx context.Context, name string, topics []string) (*adminv1.ResyncMirrorResponse, error)
	Describe(ctx context.Context, name string) ([]*adminv1.MirrorDescription, error)
	Origins(name string) ([]*adminv1.MirrorDescription, error)
	Cutovers(ctx context.Context, req *adminv1.DescribeCutoversRequest) (*adminv1.DescribeCutoversResponse, error)
	Inspect(ctx context.Context, req *adminv1.InspectSourceRequest) (*adminv1.InspectSourceResponse, error)
	Read(ctx context.Context, req *adminv1.ReadSourceRequest) (*adminv1.ReadSourceResponse, error)
}

const codeTopicAuthorizationFailed int16 = 29

// mirrorTimeout is below the 10 seconds that clients commonly wait.
const mirrorTimeout = 8 * time.Second

func (s *Server) createMirror(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetCreateMirror()
	cmd, result, err := s.Mirrors.PlanCreate(c.ctx, r)
	if err == nil && !r.GetValidateOnly() {
		err = c.submitAll(cmd)
	}
	if err != nil {
		return nil, err
	}
	result.Topics, result.Conflicts = slices.DeleteFunc(result.Topics, c.hidesTopic), slices.DeleteFunc(result.Conflicts, c.hidesTopic)
	maps.DeleteFunc(result.ConflictRemedies, func(topic, _ string) bool { return c.hidesTopic(topic) })
	maps.DeleteFunc(result.GetSpace().GetTopicBytes(), func(topic string, _ int64) bool { return c.hidesTopic(topic) })
	result.Risks = slices.DeleteFunc(result.Risks, func(risk *adminv1.MirrorRisk) bool {
		named := len(risk.GetTopics())
		risk.Topics = slices.DeleteFunc(risk.Topics, c.hidesTopic)
		return named > 0 && len(risk.GetTopics()) == 0
	})
	return &adminv1.Response{Result: &adminv1.Response_CreateMirror{CreateMirror: result}}, nil
}

func (s *Server) alterMirror(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetAlterMirror()
	return &adminv1.Response{}, c.submitAll(&clusterv1.Command{Kind: &clusterv1.Command_PutMirror{PutMirror: &clusterv1.PutMirror{Mirror: r.GetMirror()}}})
}

func (s *Server) deleteMirror(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetDeleteMirror()
	return &adminv1.Response{}, c.submitAll(&clusterv1.Command{Kind: &clusterv1.Command_DeleteMirror{DeleteMirror: &clusterv1.DeleteMirror{Name: r.GetMirror()}}})
}

func (s *Server) changeMirror(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetChangeMirror()
	change := &clusterv1.ChangeMirror{Mirror: r.GetMirror(), Action: r.GetAction(), Topics: r.GetTopics(), NowMs: s.Clock.NowMillis()}
	return &adminv1.Response{}, c.submitAll(&clusterv1.Command{Kind: &clusterv1.Command_ChangeMirror{ChangeMirror: change}})
}

func (s *Server) resyncMirror(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetResyncMirror()
	for _, topic := range append([]string{r.GetTopic()}, r.GetPreviewTopics()...) {
		if err := c.Authorize(acl.Describe, acl.Topic, topic); err != nil {
			return nil, err
		}
	}
	cmd, err := s.Mirrors.PlanResync(c.ctx, r)
	if err != nil {
		return nil, err
	}
	if r.GetAccept() {
		return &adminv1.Response{}, c.submitAll(cmd)
	}
	result, err := s.Mirrors.PreviewResync(c.ctx, r.GetMirror(), r.GetPreviewTopics())
	if err != nil {
		return nil, err
	}
	if c.hidesTopic(metadata.SchemaRegistryTopic) {
		result.SchemaChanges = hideSubjects(result.SchemaChanges)
	}
	return &adminv1.Response{Result: &adminv1.Response_ResyncMirror{ResyncMirror: result}}, nil
}

func (s *Server) reverseMirror(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetReverseMirror()
	commands, result, err := c.planReversal(r.GetTopics(), func() ([]*clusterv1.Command, *adminv1.ReverseMirrorResponse, error) {
		return s.Mirrors.PlanReverse(c.ctx, r)
	})
	resp := &adminv1.Response{Result: &adminv1.Response_ReverseMirror{ReverseMirror: result}}
	if err != nil || !r.GetAccept() {
		return resp, err
	}
	return resp, s.applyReversal(c, r.GetSaved(), commands, func() error { return s.Mirrors.PrepareReverse(c.ctx, result) })
}

func (s *Server) undoCutover(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetUndoCutover()
	for _, id := range slices.Concat(r.GetKeepGroups(), r.GetRevertGroups()) {
		if err := c.Authorize(acl.Describe, acl.Group, string(id)); err != nil {
			return nil, err
		}
	}
	commands, result, err := c.planReversal(r.GetTopics(), func() ([]*clusterv1.Command, *adminv1.ReverseMirrorResponse, error) {
		return s.Mirrors.PlanUndo(c.ctx, r)
	})
	if err != nil {
		return nil, err
	}
	resp := &adminv1.Response{Result: &adminv1.Response_ReverseMirror{ReverseMirror: result}}
	if !r.GetAccept() {
		return resp, nil
	}
	if undecided := result.GetUndecidedGroups(); len(undecided) > 0 {
		return nil, metadata.Errorf(metadata.CodePolicyViolation,
			"group %q may not belong to the drill; repeat the command with that group in --keep-groups or --revert-groups", undecided[0])
	}
	if active := result.GetActiveGroups(); len(active) > 0 {
		return nil, metadata.Errorf(metadata.CodePolicyViolation, "group %q still consumes the topics here; stop it, and repeat the command", active[0])
	}
	return resp, s.applyReversal(c, r.GetSaved(), commands, func() error { return s.Mirrors.PrepareUndo(c.ctx, r, result) })
}

// applyReversal suspends the writes to the saved topics, runs prepare, and submits the commands.
func (s *Server) applyReversal(c *call, saved []*adminv1.SavedTopic, commands []*clusterv1.Command, prepare func() error) error {
	thaw, err := s.Mirrors.Freeze(c.ctx, saved, commands)
	if err != nil {
		return err
	}
	if err := prepare(); err != nil {
		thaw()
		return err
	}
	return c.submitReversal(commands)
}

// submitReversal submits the commands that prepare the mirror, then the adoptions of entries, and then the commands of the
// topics. With one write of the metadata log for each adoption or topic, a large mirror would outlast the request.
func (c *call) submitReversal(commands []*clusterv1.Command) error {
	var preparations, adoptions, topics []*clusterv1.Command
	for _, cmd := range commands {
		switch {
		case cmd.GetReverseMirrorTopic() != nil:
			topics = append(topics, cmd)
		case cmd.GetAdoptMirrorEntries() != nil:
			adoptions = append(adoptions, cmd)
		default:
			preparations = append(preparations, cmd)
		}
	}
	err := c.submitAll(preparations...)
	for _, independent := range [][]*clusterv1.Command{adoptions, topics} {
		if err == nil && len(independent) > 0 {
			err = c.SubmitConcurrently(c.ctx, independent)
		}
	}
	return err
}

// planReversal authorizes and plans a request that makes writable topics copies of another cluster's.
func (c *call) planReversal(topics []string, plan func() ([]*clusterv1.Command, *adminv1.ReverseMirrorResponse, error),
) ([]*clusterv1.Command, *adminv1.ReverseMirrorResponse, error) {
	for _, name := range topics {
		if err := c.Authorize(acl.Describe, acl.Topic, name); err != nil {
			return nil, nil, err
		}
	}
	commands, result, err := plan()
	if err != nil {
		return nil, nil, err
	}
	hidden := func(t *adminv1.ReverseMirrorResponse_Topic) bool { return c.hidesTopic(t.GetName()) }
	if slices.ContainsFunc(result.Topics, hidden) { // a topic that the preview omits must not be truncated
		return nil, nil, metadata.Errorf(codeTopicAuthorizationFailed, "the request includes a topic on which you lack DESCRIBE permission; name the topics")
	}
	result.Reversed, result.LocalOnly = slices.DeleteFunc(result.Reversed, c.hidesTopic), slices.DeleteFunc(result.LocalOnly, c.hidesTopic)
	result.Stranded, result.Unselected = slices.DeleteFunc(result.Stranded, hidden), slices.DeleteFunc(result.Unselected, c.hidesTopic)
	result.Superseded, result.CutOver = slices.DeleteFunc(result.Superseded, c.hidesTopic), slices.DeleteFunc(result.CutOver, c.hidesTopic)
	result.Unprotected = slices.DeleteFunc(result.Unprotected, c.hidesTopic)
	maps.DeleteFunc(result.Skipped, func(name, _ string) bool { return c.hidesTopic(name) })
	result.RevertedGroups, result.ActiveGroups = c.maskGroups(result.RevertedGroups), c.maskGroups(result.ActiveGroups)
	result.KeptGroups, result.UndecidedGroups = c.maskGroups(result.KeptGroups), c.maskGroups(result.UndecidedGroups)
	result.LeftoverGroups, result.UnselectedGroups = c.maskGroups(result.LeftoverGroups), c.maskGroups(result.UnselectedGroups)
	for _, t := range slices.Concat(result.Topics, result.Stranded) {
		t.UnrestoredGroups = c.maskGroups(t.UnrestoredGroups)
	}
	result.EntryChanges, result.Deletions = c.maskChanges(result.EntryChanges), c.maskChanges(result.Deletions)
	if c.hidesTopic(metadata.SchemaRegistryTopic) {
		result.SchemaChanges = hideSubjects(result.SchemaChanges)
	}
	return commands, result, nil
}

// maskChanges is maskGroups for the changes of entries.
func (c *call) maskChanges(changes []*adminv1.ReverseMirrorResponse_EntryChange) []*adminv1.ReverseMirrorResponse_EntryChange {
	count := len(changes)
	changes = slices.DeleteFunc(changes, func(change *adminv1.ReverseMirrorResponse_EntryChange) bool { return c.hidesEntry(change.GetEntry()) })
	if len(changes) < count {
		changes = append(changes, &adminv1.ReverseMirrorResponse_EntryChange{
			Description: "the clusters also differ in topics, groups or quotas that you may not describe",
		})
	}
	return changes
}

// maskGroups replaces the groups that the caller may not describe with one placeholder.
func (c *call) maskGroups(groups [][]byte) [][]byte {
	count := len(groups)
	groups = slices.DeleteFunc(groups, c.hidesGroup)
	if len(groups) < count {
		groups = append(groups, []byte("(hidden without DESCRIBE permission)"))
	}
	return groups
}

func (s *Server) describeMirrors(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	var list []*adminv1.MirrorDescription
	var err error
	if r := req.GetDescribeMirrors(); r.GetWithoutStatus() {
		list, err = s.Mirrors.Origins(r.GetMirror())
	} else {
		list, err = s.Mirrors.Describe(c.ctx, r.GetMirror())
	}
	for _, d := range list {
		omitHiddenOfMirror(c, d)
	}
	return &adminv1.Response{Result: &adminv1.Response_DescribeMirrors{DescribeMirrors: &adminv1.DescribeMirrorsResponse{Mirrors: list}}}, err
}

func omitHiddenOfMirror(c *call, d *adminv1.MirrorDescription) {
	d.Topics = slices.DeleteFunc(d.Topics, func(t *adminv1.MirroredTopic) bool {
		if !c.hidesTopic(t.GetName()) {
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
	d.FormerTopics = slices.DeleteFunc(d.FormerTopics, func(t *adminv1.MirroredTopic) bool { return c.hidesTopic(t.GetName()) })
	if d.Schemas != nil && c.hidesTopic(metadata.SchemaRegistryTopic) {
		d.Schemas = withoutSubjects(d.Schemas)
	}
	if d.Sync == nil {
		return
	}
	// The status may be shared. A hidden note keeps its kind, so that a blocked promotion still shows a cause.
	visible := &mirrorv1.SyncStatus{SyncedMs: d.Sync.GetSyncedMs(), FailingSinceMs: d.Sync.GetFailingSinceMs()}
	for _, n := range d.Sync.GetNotes() {
		if hidden := n.GetTopic() != "" && c.hidesTopic(n.GetTopic()); hidden || len(n.GetGroup()) > 0 && c.hidesGroup(n.GetGroup()) {
			anonymous := &mirrorv1.SyncStatus_Note{Kind: n.GetKind(), Message: []byte(hiddenNote)}
			if !hidden {
				anonymous.Topic = n.GetTopic()
			}
			n = anonymous
		}
		visible.Notes = append(visible.Notes, n)
	}
	d.Sync = visible
}

const hiddenNote = "this note is hidden, because it names a topic or group on which you lack DESCRIBE permission; " +
	"it can warn of skipped or lost records, so get that permission, and run 'chronik-server mirror describe'"

// withoutSubjects returns a copy of a status whose findings name no subject.
func withoutSubjects(s *mirrorv1.SchemaStatus) *mirrorv1.SchemaStatus {
	return &mirrorv1.SchemaStatus{
		State: s.GetState(), Topic: s.GetTopic(), LagMs: s.GetLagMs(), Subjects: s.GetSubjects(), Versions: s.GetVersions(),
		Reason: s.GetReason(), Conflicts: hideSubjects(s.GetConflicts()), Notes: hideSubjects(s.GetNotes()),
	}
}

func hideSubjects(findings [][]byte) [][]byte {
	if len(findings) == 0 {
		return nil
	}
	return [][]byte{[]byte("the details require DESCRIBE permission on topic " + metadata.SchemaRegistryTopic)}
}

func (s *Server) describeCutovers(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	result, err := s.Mirrors.Cutovers(c.ctx, req.GetDescribeCutovers())
	if err != nil {
		return nil, err
	}
	count := len(result.Topics)
	result.Topics = slices.DeleteFunc(result.Topics, func(t *adminv1.MirroredTopic) bool { return c.hidesTopic(t.GetName()) })
	result.OmitsTopics = len(result.Topics) < count
	result.Entries, result.DeletedEntries = slices.DeleteFunc(result.Entries, c.hidesEntry), slices.DeleteFunc(result.DeletedEntries, c.hidesEntry)
	if o := result.GetOriginals(); o != nil {
		o.Entries = slices.DeleteFunc(o.Entries, c.hidesEntry)
	}
	return &adminv1.Response{Result: &adminv1.Response_DescribeCutovers{DescribeCutovers: result}}, nil
}

// hidesEntry applies the permission that lists the entry. The request itself needs the permission that lists ACLs.
func (c *call) hidesEntry(e *clusterv1.MirrorEntry) bool {
	switch {
	case e.GetEntity() != nil:
		return !c.Allowed(acl.DescribeConfigs, acl.Cluster, acl.ClusterName)
	case e.GetGroup() != "":
		return c.hidesGroup([]byte(e.GetGroup()))
	}
	return e.GetTopic() != "" && c.hidesTopic(e.GetTopic())
}

func (s *Server) inspectSource(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetInspectSource()
	for _, name := range r.GetTopics() {
		if err := c.Authorize(acl.DescribeConfigs, acl.Topic, name); err != nil {
			return nil, err
		}
	}
	for _, name := range r.GetGroups() {
		if err := c.Authorize(acl.Describe, acl.Group, string(name)); err != nil {
			return nil, err
		}
	}
	result, err := s.Mirrors.Inspect(c.ctx, r)
	if err != nil {
		return nil, err
	}
	result.Topics = slices.DeleteFunc(result.Topics, func(t *adminv1.InspectSourceResponse_Topic) bool { return c.hidesTopic(t.GetName()) })
	result.Groups = slices.DeleteFunc(result.Groups, func(g *adminv1.InspectSourceResponse_Group) bool { return c.hidesGroup(g.GetName()) })
	for _, g := range result.Groups {
		g.Offsets = slices.DeleteFunc(g.Offsets, func(o *adminv1.InspectSourceResponse_Offset) bool { return c.hidesTopic(o.GetTopic()) })
	}
	return &adminv1.Response{Result: &adminv1.Response_InspectSource{InspectSource: result}}, nil
}

func (s *Server) readSource(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetReadSource()
	if err := c.Authorize(acl.Read, acl.Topic, r.GetTopic()); err != nil {
		return nil, err
	}
	// After the cutover, the source may have records that this cluster's readers were never meant to get.
	if t := s.Image().TopicByName(r.GetTopic()); t == nil || !t.Mirroring() || r.GetSourceClusterId() != "" {
		if err := c.Authorize(acl.Alter, acl.Cluster, acl.ClusterName); err != nil {
			return nil, err
		}
	}
	result, err := s.Mirrors.Read(c.ctx, r)
	return &adminv1.Response{Result: &adminv1.Response_ReadSource{ReadSource: result}}, err
}
