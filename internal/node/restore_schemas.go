package node

import (
	"context"
	"errors"

	"github.com/chronik-stream/chronik/internal/backup/restore"
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
)

// lookUpSchema implements restore.Schemas for the cluster's registry.
func (n *Node) lookUpSchema(ctx context.Context, key schema.Key) (*restore.Schema, error) {
	return restoreSchema(n.registry.schemas.Resolve(ctx, key))
}

// replayedRegistry implements restore.Registry.
type replayedRegistry struct{ state *state.State }

func newReplayedRegistry() restore.Registry { return &replayedRegistry{state.Empty(schema.None)} }

// Apply implements restore.Registry.
func (r *replayedRegistry) Apply(key, value []byte) (id int32, _ error) {
	next, err := r.state.Apply(coordinator.Record{Key: key, Value: value})
	if err != nil {
		return 0, err
	}
	r.state = next
	parsed, _, err := state.ParseKey(key)
	if parsed.Kind != state.KindSchema {
		return 0, err
	}
	return parsed.Number, nil
}

// GUID implements restore.Registry.
func (r *replayedRegistry) GUID(id int32) (schema.GUID, bool) { return r.state.GUID(id) }

// LookUp implements restore.Registry.
func (r *replayedRegistry) LookUp(key schema.Key) (*restore.Schema, error) {
	return restoreSchema(r.state.Resolve(key))
}

func restoreSchema(r *state.Resolved, err error) (*restore.Schema, error) {
	if errors.Is(err, state.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &restore.Schema{Type: r.Type, Text: r.Text, Dependencies: r.Dependencies}, nil
}
