// Package follower copies the schema registries of the sources of mirrors into this cluster's registry.
//
// The registry's leader replays each source's topic in memory, and writes what its own state lacks (state.Merge). It
// does not mirror the topic itself, so the registry can have other schemas too, and a failback discards no ID.
//
// The follower has no cutover. Which subjects are read-only follows from the states of the topics, and the registry
// reserves the source's IDs in advance. A failover, its undoing and a failback therefore change only the metadata.
//
// # Concurrency
//
// Run keeps two goroutines per source cluster. The other methods never block.
package follower

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// Store is the registry on its leader. registry.Schemas implements it.
type Store interface {
	// Served returns the committed state without waiting, or nil.
	Served() *state.State
	Read(ctx context.Context) (*state.State, error)
	Update(ctx context.Context, change state.Change) (wrote bool, err error)
	// Exclusive delays all other updates while it runs work.
	Exclusive(ctx context.Context, work func(state.Updater) error) error
}

// Reader reads the topic with a source's schemas. schemasource.Reader implements it.
type Reader interface {
	// Read waits briefly at the end of the topic. It can be repeated after an error.
	Read(ctx context.Context) (schemalog.Chunk, error)
	// HasTopic reports whether the source still has a topic with an ID, which is empty if the source has no topic IDs.
	HasTopic(ctx context.Context, name string, id []byte) (bool, error)
	Close()
}

// Options are what a Follower needs from its node. All fields are required.
type Options struct {
	NodeID   int32
	Store    Store
	MaxBytes int64 // registry.max.bytes
	// Node returns the node that copies the schemas.
	Node func(*metadata.Image) int32
	// Selects reports whether a mirror includes the schemas.
	Selects func(*clusterv1.Mirror) bool
	Open    func(*clusterv1.Mirror) Reader
	// OpenExternal returns a reader of the source's ExternalTopic, also if the source has its own registry.
	OpenExternal  func(*clusterv1.Mirror) Reader
	ExternalTopic string // registry.external.topic
	// Objections returns the check of a source cluster's schemas against this cluster's ExternalTopic, or nil.
	Objections   func(ctx context.Context, local *state.State, source string) (state.Objection, error)
	EnforcesACLs bool
	Logger       *slog.Logger
}

// Follower copies the schemas of all mirrors while its node leads the registry.
type Follower struct {
	o       Options
	image   atomic.Pointer[metadata.Image]
	changes atomic.Uint64 // counts the images that may change the result of a merge
	changed chan struct{}

	mu      sync.Mutex
	workers map[string]*worker // by source cluster ID; a stopped one remains for its last progress
}

// New returns a Follower. Subscribe it to the metadata, and call Run.
func New(o Options) *Follower {
	f := &Follower{o: o, changed: make(chan struct{}, 1), workers: map[string]*worker{}}
	f.image.Store(metadata.Empty())
	return f
}

// OnImage implements metadata.Subscriber.
func (f *Follower) OnImage(img *metadata.Image, d *metadata.Delta) {
	before := f.image.Swap(img)
	if len(img.Mirrors())+len(before.Mirrors()) == 0 {
		return
	}
	topics := slices.ContainsFunc(d.Topics(), func(t *metadata.TopicDelta) bool { return t.Whole || t.Configs })
	if topics || d.Mirrors || d.Cluster || f.o.Node(img) != f.o.Node(before) {
		f.changes.Add(1)
		chans.Signal(f.changed)
	}
}

// Run copies schemas until ctx is done.
func (f *Follower) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-f.changed:
			f.reconcile(ctx, &running)
		}
	}
}

// reconcile starts and stops workers. The mirrors of one source share a worker, because two would undo each other's writes.
func (f *Follower) reconcile(ctx context.Context, running *sync.WaitGroup) {
	img := f.image.Load()
	wanted, known := map[string]*clusterv1.Mirror{}, map[string]bool{}
	for _, m := range img.Mirrors() {
		source := m.GetSourceClusterId()
		known[source] = f.o.Node(img) == f.o.NodeID
		if known[source] && wanted[source] == nil && requireLevels(img) == nil && f.copies(img, m) && !m.GetPaused() {
			wanted[source] = m
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for source, w := range f.workers {
		if w.mirror.GetName() != wanted[source].GetName() {
			w.stop()
			w.stopped = true
		}
		if !known[source] {
			delete(f.workers, source)
		}
	}
	for source, m := range wanted {
		if old := f.workers[source]; old == nil || old.stopped {
			ctx, stop := context.WithCancel(ctx)
			w := newWorker(f, m, stop)
			if old != nil {
				w.progress.Store(old.progress.Load())
				w.unfollowed.Store(old.unfollowed.Load())
			}
			f.workers[source] = w
			running.Go(func() { w.run(ctx) })
			running.Go(func() { w.watchSecondRegistry(ctx) })
		}
	}
}

// copies reports whether a mirror copies schemas, unless it is paused.
func (f *Follower) copies(img *metadata.Image, m *clusterv1.Mirror) bool {
	return f.o.Selects(m) && !img.MirrorIsComplete(m)
}

// requireLevels covers the registry's level too, because a source may have any record of that level.
func requireLevels(img *metadata.Image) *metadata.Error {
	if err := img.RequireFeature("mirrored schemas", metadata.MirrorVersion, metadata.LevelStandby); err != nil {
		return err
	}
	return img.RequireFeature("mirrored schemas", metadata.RegistryVersion, metadata.LevelUnparsedSchemas)
}

// unserved also covers the failback to a cluster whose applications have used another registry.
const unserved = "no broker here has registry.listeners, so applications cannot read the copied schemas; " +
	"set it, and use that registry instead of any other"

// Status returns the state of a mirror's schemas, or nil if this node does not copy them.
func (f *Follower) Status(mirror string) *mirrorv1.SchemaStatus {
	img := f.image.Load()
	m := img.Mirror(mirror)
	if m == nil || f.o.Node(img) != f.o.NodeID {
		return nil
	}
	if !f.o.Selects(m) {
		return off("the mirror excludes " + state.Topic)
	}
	if err := requireLevels(img); err != nil {
		return off(err.Message)
	}
	last, reader, second := f.progressOf(m.GetSourceClusterId())
	status := last.status(time.Now())
	switch {
	case status.GetState() == mirrorv1.SchemaStatus_STATE_OFF:
	case img.MirrorIsComplete(m):
		status = last.status(lastCutover(img, m))
		status.State = mirrorv1.SchemaStatus_STATE_CUT_OVER
	case m.GetPaused():
		status.State = mirrorv1.SchemaStatus_STATE_PAUSED
	}
	if f.watchesSecondRegistry(img, last) {
		t := img.TopicByName(f.o.ExternalTopic)
		cmp.Or(second, &unfollowed{}).addTo(status, t != nil && t.Mirror.GetSourceClusterId() == m.GetSourceClusterId())
	}
	if status.GetTopic() != "" && !img.ServesRegistry() {
		status.Notes = slices.Concat([][]byte{[]byte(unserved)}, status.Notes)
	}
	if len(status.GetReason()) > 0 && reader != mirror {
		status.Reason = fmt.Appendf(status.Reason, " (mirror %s reads the schemas for all mirrors of this source)", reader)
	}
	return status
}

// progressOf also returns the mirror whose properties file the worker uses, and worker.unfollowed.
func (f *Follower) progressOf(source string) (_ *progress, mirror string, _ *unfollowed) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if w := f.workers[source]; w != nil {
		return w.progress.Load(), w.mirror.GetName(), w.unfollowed.Load()
	}
	return &progress{}, "", nil
}

func lastCutover(img *metadata.Image, m *clusterv1.Mirror) time.Time {
	var millis int64
	for t := range img.CutOverTopics(m.GetName()) {
		millis = max(millis, t.SeenFrom(m.GetSourceClusterId()).Mirror.GetSinceMs())
	}
	return time.UnixMilli(millis)
}
