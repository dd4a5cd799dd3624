// Package metasync copies the metadata of each mirror's source: topics, the configurations of topics and groups, group
// offsets, ACLs and quotas. It also reports the deletions that it does not copy, finishes promotions, and watches the
// source for later writes.
//
// It runs on the controller's node. A pass compares the source with the image and repairs the difference, so a new
// controller needs only the image, which also has the warnings of a failover. The controller and the group coordinators
// check each change again, because the pass that decided it may be outdated.
//
// # Concurrency
//
// Run keeps one goroutine per mirror, so an unreachable source delays no other. OnImage and Status never block.
package metasync

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// Nodes reaches the nodes of this cluster. mirrorrpc.Gatherer implements it.
type Nodes interface {
	Status(ctx context.Context, img *metadata.Image, mirror string) (_ *mirrorv1.StatusResponse, unreachable []int32)
	CopyOffsets(ctx context.Context, node int32, req *mirrorv1.CopyRequest) (*mirrorv1.CopyResponse, error)
	EpochEnds(ctx context.Context, node int32, req *mirrorv1.EpochEndsRequest) (*mirrorv1.EpochEndsResponse, error)
	FollowStarts(ctx context.Context, node int32, req *mirrorv1.FollowStartsRequest) error
	ListGroups(ctx context.Context, img *metadata.Image, mirror string, logStarts ...*mirrorv1.Offset) []*mirrorv1.ListResponse_Group
}

// Options are the dependencies of a Syncer. All are required.
type Options struct {
	NodeID int32
	// Client returns the current client of a mirror's source.
	Client func(mirror string) (*source.Client, error)
	Nodes  Nodes
	// Submit sends a command to the controller, and returns when OnImage has seen its effect.
	Submit func(context.Context, *clusterv1.Command) (*clusterv1.Answer, error)
	// CreateOffsetsTopic creates __consumer_offsets.
	CreateOffsetsTopic func(context.Context) (*metadata.Topic, error)
	// Interval returns the pause between two passes.
	Interval func() time.Duration
	// DescribeTopic returns the effective properties of a topic.
	DescribeTopic func(overrides map[string]string, replicationFactor int) []config.Entry
	// CheckGroup returns an error if the properties of a group exceed this node's bounds.
	CheckGroup func(settings map[string]string) error
	// CheckDeadLetters returns an error if a group cannot use its dead-letter topic in this cluster.
	CheckDeadLetters func(img *metadata.Image, group string) error
	// EnforcesACLs is set if this node has an authorizer.
	EnforcesACLs bool
	Clock        clock.Clock
	Logger       *slog.Logger
}

// Syncer copies the metadata of all mirrors while its node is the controller.
type Syncer struct {
	o        Options
	img      atomic.Pointer[metadata.Image]
	changed  chan struct{}
	sequence atomic.Uint64 // of the last copy of offsets

	mu      sync.Mutex
	workers map[string]*worker
}

// New returns a Syncer. Subscribe it to the metadata, and call Run.
func New(o Options) *Syncer {
	s := &Syncer{o: o, changed: make(chan struct{}, 1), workers: map[string]*worker{}}
	s.img.Store(metadata.Empty())
	return s
}

// OnImage implements metadata.Subscriber.
func (s *Syncer) OnImage(img *metadata.Image, d *metadata.Delta) {
	before := s.img.Swap(img)
	origin := func(t *metadata.Topic) *clusterv1.MirrorTopic {
		if t == nil {
			return nil
		}
		return t.Mirror
	}
	if d.Mirrors || d.Controller || len(img.Mirrors()) > 0 && slices.ContainsFunc(d.Topics(), func(td *metadata.TopicDelta) bool {
		return origin(before.TopicByID(td.ID)) != origin(img.TopicByID(td.ID))
	}) {
		chans.Signal(s.changed)
	}
}

// Status returns the outcome of a mirror's last pass, or nil if this node does not copy its metadata.
func (s *Syncer) Status(mirror string) *mirrorv1.SyncStatus {
	s.mu.Lock()
	w := s.workers[mirror]
	s.mu.Unlock()
	if w == nil {
		return nil
	}
	return w.status()
}

// StoredStatus returns the notes with which a new controller would start. Any node can call it.
func (s *Syncer) StoredStatus(m *clusterv1.Mirror) *mirrorv1.SyncStatus {
	return newWorker(s, m, 0, nil).status()
}

// Run copies metadata until ctx is done.
func (s *Syncer) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.changed:
			s.reconcile(ctx, &running)
		}
	}
}

// reconcile starts and stops workers, and has the others start a pass.
func (s *Syncer) reconcile(ctx context.Context, running *sync.WaitGroup) {
	img := s.img.Load()
	controller, term := img.Controller()
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, w := range s.workers {
		if w.term == term && img.Mirror(name).GetSourceClusterId() == w.clusterID {
			chans.Signal(w.wake)
			continue
		}
		w.stop()
		delete(s.workers, name)
	}
	if controller != s.o.NodeID {
		return
	}
	for _, m := range img.Mirrors() {
		if s.workers[m.GetName()] == nil {
			ctx, stop := context.WithCancel(ctx)
			w := newWorker(s, m, term, stop)
			s.workers[m.GetName()] = w
			running.Go(func() { w.run(ctx) })
		}
	}
}
