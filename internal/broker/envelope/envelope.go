// Package envelope serves the operations that Kafka's protocol lacks. Their requests and responses travel in a tagged
// field of DescribeCluster.
package envelope

import (
	"cmp"
	"context"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/tier"
	"github.com/chronik-stream/chronik/internal/wire"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Call is the client's side of one request.
type Call interface {
	// Authorize returns an error, and records the denial, unless the client has a permission.
	Authorize(op acl.Operation, on acl.ResourceType, name string) error
	// Allowed is like Authorize, but records nothing. It is for resources that the client did not request by name.
	Allowed(op acl.Operation, on acl.ResourceType, name string) bool
	// Submit sends a command to the controller on the client's behalf, and audits it. A rejection is an error.
	Submit(ctx context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error)
	// SubmitConcurrently is Submit for independent commands, which the controller can then store together. After an
	// error, any of them may have been applied.
	SubmitConcurrently(ctx context.Context, commands []*clusterv1.Command) error
	// Audit records a change that needs ALTER on the cluster and is no command, unless err is a definite rejection.
	// details has alternating keys and values.
	Audit(action, name string, err error, details ...string)
	// Awaited excludes the time since began from the client's request quota.
	Awaited(began time.Time)
}

// Server has the components that the operations use.
type Server struct {
	NodeID int32
	Image  func() *metadata.Image
	Clock  clock.Clock
	// Tier is nil without an object store.
	Tier *tier.Manager
	// Restores is nil on a dedicated controller.
	Restores Restores
	Backups  Backups
	Mirrors  Mirrors
	// ReplaceDisk is logdirs.Manager.Replace.
	ReplaceDisk func(context.Context, *adminv1.ReplaceDiskRequest) (*adminv1.ReplaceDiskResponse, error)
	// SetDirectoryState is logdirs.Manager.SetState.
	SetDirectoryState func(context.Context, *adminv1.SetDirectoryStateRequest, func(context.Context, *clusterv1.Command) (*clusterv1.Answer, error)) error
	// NeededLogs is logdirs.Manager.NeededLogs.
	NeededLogs func(path string) []string
	// UnverifiedOffline is logdirs.Manager.UnverifiedOffline.
	UnverifiedOffline func(path string) []string
	// AwaitedElsewhere is logdirs.Manager.AwaitedElsewhere.
	AwaitedElsewhere func(path string) []metadata.ID
	// HasMetadata is logdirs.Manager.HasMetadata.
	HasMetadata func(path string) bool
	// MissingDirectory is logdirs.Manager.Missing.
	MissingDirectory func(path string) bool
	// Devices is logdirs.Manager.Devices.
	Devices func() map[string]uint64
	// ListedPaths is logdirs.Manager.ListedPaths.
	ListedPaths func() map[string]string
	// SlowDirectories, unless it is nil, is logdirs.Manager.SlowPaths.
	SlowDirectories func() []string
	// Problems returns the health problems that this node detects.
	Problems func() []problem.Problem
	// UniformSettings, unless it is nil, returns this node's startup properties that must be equal on all brokers.
	UniformSettings func() map[string]string
	// ProblemsOf returns the health problems that any node detects.
	ProblemsOf func(ctx context.Context, node int32) ([]problem.Problem, error)
}

// storeLimit lets an operation list millions of objects. franz-go waits no longer for a response.
const storeLimit = 15 * time.Minute

// Operation is a row of Operations.
type Operation struct {
	Needs acl.Operation // on the cluster
	// PerTopic means that the operation needs nothing on the cluster. It omits the topics on which the client lacks Needs.
	PerTopic bool
	// Limit, if it is set, replaces the broker's time limit for a request.
	Limit time.Duration
	// handle may block until the call's context ends.
	handle  func(*Server, *call, *adminv1.Request) (*adminv1.Response, error)
	timeout time.Duration // applies if the request has none
	local   bool          // it computes instead of waiting, so its time counts toward the request quota
}

// Operations has a row for each field of adminv1.Request.
var Operations = map[string]Operation{
	"list_problems": {Needs: acl.Describe, handle: (*Server).listProblems, local: true},
	"describe_tier": {Needs: acl.Describe, handle: (*Server).describeTier, local: true},
	"adopt_store":   {Needs: acl.Alter, handle: (*Server).adoptStore, Limit: storeLimit},
	"finish_import": {Needs: acl.Alter, handle: (*Server).finishImport},

	"describe_hidden": {Needs: acl.Describe, handle: (*Server).describeHidden, local: true},

	"replace_disk":        {Needs: acl.Alter, handle: (*Server).replaceDisk},
	"set_directory_state": {Needs: acl.AlterConfigs, handle: (*Server).setDirectoryState},
	"list_needed_logs":    {Needs: acl.Describe, handle: (*Server).listNeededLogs, local: true},

	"restore_topic":     {Needs: acl.Alter, handle: (*Server).restoreTopic, Limit: storeLimit},
	"skip_lost":         {Needs: acl.Alter, handle: (*Server).skipLost, local: true},
	"describe_restores": {Needs: acl.Describe, handle: (*Server).describeRestores, local: true},
	"backup_status":     {Needs: acl.Describe, handle: (*Server).backupStatus},
	"list_backups":      {Needs: acl.Describe, handle: (*Server).listBackups},
	"create_backup":     {Needs: acl.Alter, handle: (*Server).createBackup},
	"delete_backup":     {Needs: acl.Alter, handle: (*Server).deleteBackup},
	"keep_backup":       {Needs: acl.Alter, handle: (*Server).keepBackup},
	"release_backup":    {Needs: acl.Alter, handle: (*Server).releaseBackup},

	"delete_cluster_backups": {Needs: acl.Alter, handle: (*Server).deleteClusterBackups, Limit: storeLimit},
	"list_restored_states":   {Needs: acl.Describe, PerTopic: true, handle: (*Server).listRestoredStates, local: true},

	"create_mirror":     {Needs: acl.Alter, handle: (*Server).createMirror, timeout: mirrorTimeout},
	"alter_mirror":      {Needs: acl.Alter, handle: (*Server).alterMirror, timeout: mirrorTimeout},
	"delete_mirror":     {Needs: acl.Alter, handle: (*Server).deleteMirror, timeout: mirrorTimeout},
	"change_mirror":     {Needs: acl.Alter, handle: (*Server).changeMirror, timeout: mirrorTimeout},
	"reverse_mirror":    {Needs: acl.Alter, handle: (*Server).reverseMirror, timeout: mirrorTimeout},
	"undo_cutover":      {Needs: acl.Alter, handle: (*Server).undoCutover, timeout: mirrorTimeout},
	"resync_mirror":     {Needs: acl.Alter, handle: (*Server).resyncMirror, timeout: mirrorTimeout},
	"describe_mirrors":  {Needs: acl.Describe, handle: (*Server).describeMirrors, timeout: mirrorTimeout},
	"describe_cutovers": {Needs: acl.Describe, handle: (*Server).describeCutovers, timeout: mirrorTimeout},
	"inspect_source":    {Needs: acl.Describe, handle: (*Server).inspectSource, timeout: mirrorTimeout},
	"read_source":       {Needs: acl.Describe, handle: (*Server).readSource, timeout: mirrorTimeout},
}

// Serve authorizes and runs the operation of a request.
func (s *Server) Serve(ctx context.Context, c Call, req *adminv1.Request) (*adminv1.Response, error) {
	op, known := Operations[wire.OperationName(req)]
	if !known {
		return nil, metadata.Errorf(metadata.CodeUnsupportedVersion, "this node does not support the operation; upgrade it")
	}
	if !op.PerTopic {
		if err := c.Authorize(op.Needs, acl.Cluster, acl.ClusterName); err != nil {
			return nil, err
		}
	}
	if timeout := cmp.Or(wire.OperationTimeout(req), op.timeout); timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	if !op.local {
		defer c.Awaited(time.Now())
	}
	return op.handle(s, &call{Call: c, ctx: ctx}, req)
}

// call is a Call with its deadline.
type call struct {
	Call
	ctx context.Context
}

// submitAll stops at the first command that fails.
func (c *call) submitAll(commands ...*clusterv1.Command) error {
	for _, cmd := range commands {
		if _, err := c.Submit(c.ctx, cmd); err != nil {
			return err
		}
	}
	return nil
}

func (c *call) authorizeCreation(topic string) error {
	if c.Allowed(acl.Create, acl.Cluster, acl.ClusterName) {
		return nil
	}
	return c.Authorize(acl.Create, acl.Topic, topic)
}

func (c *call) hidesTopic(name string) bool { return !c.Allowed(acl.Describe, acl.Topic, name) }

func (c *call) hidesGroup(name []byte) bool { return !c.Allowed(acl.Describe, acl.Group, string(name)) }
