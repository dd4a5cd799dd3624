package node

import (
	"cmp"
	"context"
	"fmt"

	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/schemasource"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	"github.com/chronik-stream/chronik/internal/registry/follower"
	"github.com/chronik-stream/chronik/internal/registry/state"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// newSchemaFollower connects the registry to the sources of mirrors.
func (n *Node) newSchemaFollower() *follower.Follower {
	return follower.New(follower.Options{
		NodeID: n.cfg.NodeID, Store: n.registry.schemas, MaxBytes: n.cfg.RegistryMaxBytes, Node: schemasource.Node,
		Selects:       selectsSchemas,
		Open:          func(m *clusterv1.Mirror) follower.Reader { return schemasource.New(n.schemaSource(m)) },
		OpenExternal:  func(m *clusterv1.Mirror) follower.Reader { return schemasource.NewExternal(n.schemaSource(m)) },
		ExternalTopic: n.cfg.RegistryExternalTopic,
		Objections:    n.registry.external.Objections,
		EnforcesACLs:  n.authorization != nil,
		Logger:        n.loggers.Logger("mirror"),
	})
}

func (n *Node) schemaSource(m *clusterv1.Mirror) schemasource.Options {
	return schemasource.Options{
		ClusterID: m.GetSourceClusterId(), ExternalTopic: n.cfg.RegistryExternalTopic,
		Client:         n.sourceOf(m),
		ServesRegistry: func() bool { return n.cluster.Image().ServesRegistry() },
		Promoting:      func() bool { return n.promotesFrom(m.GetSourceClusterId()) },
		IsReservation:  state.IsReservation,
		IsSchema:       state.IsSchema,
		Copies: func(ctx context.Context) (schemasource.Copies, error) {
			return n.schemasCopiedFrom(ctx, m.GetSourceClusterId())
		},
		Siblings: func() []schemasource.Sibling { return n.siblingsOf(m) },
	}
}

func (n *Node) schemasCopiedFrom(ctx context.Context, cluster string) (_ schemasource.Copies, err error) {
	local := n.registry.schemas.Served()
	if local == nil {
		local, err = n.registry.schemas.Read(ctx)
	}
	if err != nil {
		return schemasource.Copies{}, fmt.Errorf("cannot read this cluster's registry: %w", err)
	}
	return schemasource.Copies{Any: local.HasCopiedVersions(cluster), BuiltIn: local.HasMergedBuiltIn(cluster)}, nil
}

func selectsSchemas(m *clusterv1.Mirror) bool {
	selection, err := mirror.NewSelection(m)
	return err == nil && selection.Schemas()
}

func (n *Node) sourceOf(m *clusterv1.Mirror) func() (*source.Client, error) {
	return func() (*source.Client, error) { return n.mirrors.sources.Client(m.GetName()) }
}

// siblingsOf implements schemasource.Options.Siblings.
func (n *Node) siblingsOf(m *clusterv1.Mirror) (siblings []schemasource.Sibling) {
	img := n.cluster.Image()
	for _, other := range img.Mirrors() {
		related := other.GetName() != m.GetName() && other.GetSourceClusterId() == m.GetSourceClusterId()
		if related && !img.MirrorIsComplete(other) && selectsSchemas(other) {
			siblings = append(siblings, schemasource.Sibling{Name: other.GetName(), Paused: other.GetPaused(), Client: n.sourceOf(other)})
		}
	}
	return siblings
}

// promotesFrom covers all mirrors of a source cluster, because they share the copy of its schemas.
func (n *Node) promotesFrom(clusterID string) bool {
	for t := range n.cluster.Image().Topics() {
		if t.Mirror.GetSourceClusterId() == clusterID && t.Mirror.GetState() == clusterv1.MirrorState_MIRROR_STATE_PROMOTING {
			return true
		}
	}
	return false
}

// admitSchema implements registry.APIOptions.Admit.
func (n *Node) admitSchema(ctx context.Context, current *state.State, subject string) (floor int32, _ error) {
	floor, err := n.registry.external.Admit(ctx, current, subject)
	if err != nil {
		return 0, cmp.Or(n.registry.schemas.CheckEnabled(), err) // during an upgrade, the topic's leader may be too old to serve it
	}
	floor = current.Floor(max(floor, n.lostSchemaIDs()))
	beside := func(floor int32) int32 { return n.registry.follower.IDFloor(current, floor) }
	switch img := n.cluster.Image(); {
	case img.Generation() > 1: // each quorum recovery has its own generation
		return state.FloorAfterRestore(fmt.Sprint(img.ClusterID(), "/", img.Generation()), floor, beside), nil
	case img.RestoreOrigin() != nil:
		return state.FloorAfterRestore(img.Fingerprint(), floor, beside), nil
	}
	return beside(floor), nil
}
