package broker

import (
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/problem"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/wire"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// envelopeOperation is an operation that Kafka's protocol lacks. Its handler may block until c.ctx ends.
type envelopeOperation struct {
	needs  acl.Operation // on the cluster
	handle func(*Broker, *call, *adminv1.Request) (*adminv1.Response, error)
}

// envelopeOperations has a row for each field of adminv1.Request.
var envelopeOperations = map[string]envelopeOperation{
	"list_problems": {acl.Describe, (*Broker).listProblems},
	"describe_tier": {acl.Describe, (*Broker).describeTier},
	"adopt_store":   {acl.Alter, (*Broker).adoptStore},
	"finish_import": {acl.Alter, (*Broker).finishImport},

	"restore_topic":     {acl.Alter, (*Broker).restoreTopic},
	"skip_lost":         {acl.Alter, (*Broker).skipLost},
	"describe_restores": {acl.Describe, (*Broker).describeRestores},
	"backup_status":     {acl.Describe, (*Broker).backupStatus},
	"list_backups":      {acl.Describe, (*Broker).listBackups},
	"create_backup":     {acl.Alter, (*Broker).createBackup},
	"delete_backup":     {acl.Alter, (*Broker).deleteBackup},
	"keep_backup":       {acl.Alter, (*Broker).keepBackup},
	"release_backup":    {acl.Alter, (*Broker).releaseBackup},

	"delete_cluster_backups": {acl.Alter, (*Broker).deleteClusterBackups},

	"create_mirror":     {acl.Alter, (*Broker).createMirror},
	"alter_mirror":      {acl.Alter, (*Broker).alterMirror},
	"delete_mirror":     {acl.Alter, (*Broker).deleteMirror},
	"change_mirror":     {acl.Alter, (*Broker).changeMirror},
	"reverse_mirror":    {acl.Alter, (*Broker).reverseMirror},
	"resync_mirror":     {acl.Alter, (*Broker).resyncMirror},
	"describe_mirrors":  {acl.Describe, (*Broker).describeMirrors},
	"describe_cutovers": {acl.Describe, (*Broker).describeCutovers},
	"inspect_source":    {acl.Describe, (*Broker).inspectSource},
	"read_source":       {acl.Describe, (*Broker).readSource},
}

// serveEnvelope serves the envelope of a request, if it has one. It fails only if it cannot encode the response.
func (b *Broker) serveEnvelope(c *call, request, response *kmsg.Tags) error {
	if _, found := wire.Tag(request, wire.TagEnvelope); !found {
		return nil
	}
	resp, err := b.runOperation(c, request)
	if err != nil {
		resp = &adminv1.Response{ErrorCode: int32(code(err)), ErrorMessage: strings.ToValidUTF8(*message(err), "?")}
	}
	return wire.SetMessage(response, wire.TagEnvelope, resp)
}

func (b *Broker) runOperation(c *call, tags *kmsg.Tags) (*adminv1.Response, error) {
	req := &adminv1.Request{}
	if _, err := wire.Message(tags, wire.TagEnvelope, req); err != nil {
		return nil, metadata.Errorf(codeInvalidRequest, "the envelope is malformed: %v", err)
	}
	op, known := envelopeOperations[wire.OperationName(req)]
	if !known {
		return nil, metadata.Errorf(codeUnsupportedVersion, "this node does not support the operation; upgrade it")
	}
	if err := c.session.authorizeCluster(op.needs); err != nil {
		return nil, err
	}
	return op.handle(b, c, req)
}

// listProblems returns a node's problems. One that the client may not see is anonymized and not omitted, so that
// the cluster does not appear healthy.
func (b *Broker) listProblems(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	problems, err := b.requestedProblems(c, req.GetListProblems())
	if err != nil {
		return nil, err
	}
	hidden := func(on acl.ResourceType, name string) bool {
		return name != "" && !c.session.allowed(acl.Describe, on, name)
	}
	list := &adminv1.ListProblemsResponse{}
	for _, p := range problems {
		if hidden(acl.Topic, p.Topic) || hidden(acl.Group, p.Group) {
			p = problem.Problem{Kind: p.Kind, Warning: p.Warning, Message: "the health check \"" + string(p.Kind) +
				"\" reports a topic or group on which you lack DESCRIBE permission"}
		}
		list.Problems = append(list.Problems, wire.EncodeProblem(p))
	}
	return &adminv1.Response{Result: &adminv1.Response_ListProblems{ListProblems: list}}, nil
}

func (b *Broker) requestedProblems(c *call, req *adminv1.ListProblemsRequest) ([]problem.Problem, error) {
	if req.NodeId == nil {
		return b.opts.Problems(), nil
	}
	defer c.awaited(time.Now())
	return b.opts.ProblemsOf(c.ctx, req.GetNodeId())
}
