package tier

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"golang.org/x/sync/semaphore"

	"github.com/chronik-stream/chronik/internal/objectstore"
)

// lockedStore denies the deletion of some keys. It implements nothing else.
type lockedStore struct {
	objectstore.Store
	locked  func(key string) bool
	denials atomic.Int64
}

func (s *lockedStore) Delete(_ context.Context, key string) error {
	if s.locked(key) {
		s.denials.Add(1)
		return objectstore.ErrLocked
	}
	return nil
}

func numberedKeys(directory string, n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprintf("%s/%05d", directory, i))
	}
	return keys
}

func sweepOf(m *Manager) *sweep {
	return &sweep{m: m, img: m.o.Cluster.Image(), deleting: semaphore.NewWeighted(sweepWorkers)}
}

func TestARetentionLockCostsASweepFewRequests(t *testing.T) {
	objects, points := numberedKeys("objects", 20_000), numberedKeys("points", 100)
	store := &lockedStore{locked: func(key string) bool { return objects[500] <= key && key < points[0] }}
	m := newLeader(store).m
	deleted, err := sweepOf(m).deleteAll(t.Context(), slices.Concat(points, objects))
	must(t, err)
	if len(deleted) != 500+len(points) || store.denials.Load() > 1000 {
		t.Errorf("the sweep has deleted %d objects, and was denied %d times", len(deleted), store.denials.Load())
	}
}

func TestHeldObjectsDoNotProtectLaterOnes(t *testing.T) {
	const held = 40
	keys := numberedKeys("objects", 1000)
	firstFree := keys[held]
	m := newLeader(&lockedStore{locked: func(key string) bool { return key < firstFree }}).m
	for sweeps := 0; len(keys) > held; sweeps++ {
		if sweeps == 1000 {
			t.Fatalf("%d objects remain", len(keys))
		}
		deleted, err := sweepOf(m).deleteAll(t.Context(), keys)
		must(t, err)
		keys = slices.DeleteFunc(keys, func(key string) bool { return deleted[key] })
	}
}
