package restore

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/tier"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// parallelDownloads bounds the memory: a download holds up to three times appendBytes.
	parallelDownloads = 8
	// scanPause separates the scans of the image, which changes with every partition that opens.
	scanPause = 20 * time.Millisecond
)

// Cluster provides the metadata and the controller.
type Cluster interface {
	Image() *metadata.Image
	Submit(ctx context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error)
}

// Options configure a Manager. All fields except Tier are required.
type Options struct {
	NodeID int32
	// Store has the points. It should limit the duration of requests.
	Store    objectstore.Store
	Cluster  Cluster
	Replicas *replica.Manager
	// Tier is nil if the broker has neither an object store nor the source of a cluster restore. No topic is tiered then.
	Tier *tier.Manager
	// Pause returns the current restore.retention.pause.ms.
	Pause func() time.Duration
	// Resolve returns a topic's settings.
	Resolve func(overrides map[string]string) config.Topic
	Schemas Schemas
	// NewRegistry returns an empty registry.
	NewRegistry func() Registry

	Clock  clock.Clock
	Logger *slog.Logger
}

// Manager restores the partitions that one broker leads.
type Manager struct {
	o        Options
	consents consents

	jobs       atomic.Pointer[map[manifest.Partition]*job] // replaced by Run
	announced  atomic.Uint64                               // the index of the last image that has woken Run
	wake       chan struct{}                               // capacity 1
	downloads  chan struct{}                               // has a token for each running download
	topicsOpen chan struct{}                               // closed when a cluster restore has opened the users' topics
}

// New returns a Manager. It sends no request before Run or Plan.
func New(o Options) *Manager {
	m := &Manager{o: o, wake: make(chan struct{}, 1), downloads: make(chan struct{}, parallelDownloads), topicsOpen: make(chan struct{})}
	m.jobs.Store(&map[manifest.Partition]*job{})
	return m
}

// OnImage implements metadata.Subscriber.
func (m *Manager) OnImage(img *metadata.Image, d *metadata.Delta) {
	for _, changed := range d.Topics() {
		if t := img.TopicByID(changed.ID); t == nil || t.Restore != nil {
			m.announced.Store(img.Index())
			chans.Signal(m.wake)
			return
		}
	}
}

// Run works until ctx is done. The broker must be registered.
func (m *Manager) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for topicsOpen := false; ; {
		img := m.o.Cluster.Image()
		m.consents.prune(img)
		for _, j := range m.updateJobs(ctx, img) {
			wg.Go(j.run)
		}
		if !topicsOpen && len(*m.jobs.Load()) > 0 && !restoringUserTopics(img) {
			topicsOpen = true
			close(m.topicsOpen)
		}
		if clock.Sleep(ctx, scanPause) != nil {
			return nil
		}
		if img.Index() < m.announced.Load() { // the cluster publishes an image only after all subscribers have seen it
			continue
		}
		select {
		case <-ctx.Done():
			return nil
		case <-m.wake:
		}
	}
}

// updateJobs makes m.jobs match an image, and returns the new jobs.
func (m *Manager) updateJobs(ctx context.Context, img *metadata.Image) (added []*job) {
	old, next := *m.jobs.Load(), map[manifest.Partition]*job{}
	sources := map[metadata.BackupPoint]*source{}
	for _, j := range old {
		sources[j.source.name] = j.source
	}
	for t, p := range img.BrokerPartitions(m.o.NodeID, metadata.RoleLeader) {
		if !p.Restoring || t.Restore == nil {
			continue
		}
		id, name := manifest.Partition{Topic: t.ID, Index: p.Index}, t.Restore.Point
		if j := old[id]; j != nil && j.epoch == p.LeaderEpoch {
			next[id] = j
			continue
		}
		if sources[name] == nil {
			sources[name] = newSource(archive.New(m.o.Store, name.Cluster), name)
		}
		j := &job{
			m: m, id: id, topic: t.Name, epoch: p.LeaderEpoch, restore: *t.Restore, source: sources[name],
			internal: img.IsInternalTopic(t.Name), logger: m.o.Logger.With("topic", t.Name, "partition", p.Index),
			wake: make(chan struct{}, 1), conditions: map[archive.Range]condition{},
		}
		j.ctx, j.cancel = context.WithCancel(ctx)
		next[id], added = j, append(added, j)
	}
	for id, j := range old {
		if next[id] != j {
			j.cancel()
		}
	}
	m.jobs.Store(&next)
	return added
}

// restoringUserTopics reports whether a cluster restore has yet to open a topic that is not internal.
func restoringUserTopics(img *metadata.Image) bool {
	for t := range img.Topics() {
		if t.Restore.Active() && t.Restore.WholeCluster && !img.IsInternalTopic(t.Name) {
			return true
		}
	}
	return false
}
