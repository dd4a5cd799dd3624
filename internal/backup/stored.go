package backup

import (
	"context"
	"errors"
	"slices"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
)

// storedState returns state with the newest points that a restore would find. The metadata names a point before its root
// is in the store, and also after the root is lost. With an error, the result is state.
func (m *Manager) storedState(ctx context.Context, state metadata.BackupState) (metadata.BackupState, error) {
	a := archive.New(m.store, state.Cluster)
	for _, p := range slices.Compact([]metadata.BackupPoint{state.Latest, state.Complete}) {
		if p.ID == 0 {
			continue
		}
		_, err := a.Root(ctx, p)
		if err == nil {
			continue
		}
		if !errors.Is(err, objectstore.ErrNotFound) {
			return state, err
		}
		return m.listedState(ctx, state)
	}
	return state, nil
}

// listedState returns state with the newest points in a listing of the store. With an error, the result is state.
func (m *Manager) listedState(ctx context.Context, state metadata.BackupState) (metadata.BackupState, error) {
	points, err := m.Points(ctx)
	if err != nil {
		return state, err
	}
	stored := stateWith(state, points)
	state.Latest, state.Complete = stored.Latest, stored.Complete
	return state, nil
}
