package backup

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// pollInterval is how soon the manager notices changed settings, roles and brokers.
const pollInterval = time.Second

// Cluster provides the metadata, the controller and the other nodes.
type Cluster interface {
	Image() *metadata.Image
	// Sync returns when Image has every change that was committed before the call.
	Sync(ctx context.Context) error
	Submit(ctx context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error)
	Conn(node int32) grpc.ClientConnInterface
}

// Owner guards writes to the object store, which backups share with tiered storage.
type Owner interface {
	// Owned reports whether this broker has verified that its cluster owns the store.
	Owned() bool
	// Unshared returns an error if this broker has found that its store is not the one of the other brokers.
	Unshared() error
	// Admit waits until the copy quota allows an upload, and returns an error if the cluster does not own the store.
	Admit(ctx context.Context, size int64) error
	// Suspect has this broker look for missing tiered objects of a partition. It does not block.
	Suspect(id manifest.Partition, key string)
	// Loss describes the lost tiered records of a partition that this broker leads. It fails during a repair.
	Loss(id manifest.Partition) (string, error)
	// ScrubBytes returns how much a sweep may read to find corrupt objects.
	ScrubBytes() int64
}

// Options configure a Manager. Store and Owner are nil on a node without an object store.
type Options struct {
	NodeID   int32
	Store    objectstore.Store
	Owner    Owner
	Cluster  Cluster
	Replicas *replica.Manager
	Mover    Mover
	Settings func() config.Backup // the current values
	// Resolve returns a topic's settings.
	Resolve func(overrides map[string]string) config.Topic
	// DiskFull reports whether a data directory is short of disk space.
	DiskFull func(*storage.Directory) bool
	// CatalogBytes is the memory for the coordinator's catalog. 0 or less means no limit.
	CatalogBytes int64

	Clock      clock.Clock
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Manager is the part of backups that runs on each broker.
type Manager struct {
	o       Options
	store   objectstore.Store // with metrics; nil without an object store
	metrics *metrics

	status     status
	requests   requests
	references references
	damage     damage

	budget      memory.Budget // of the catalog
	erasedUntil atomic.Int64  // see catalog.erasedUntil; 0 if it is unknown

	// independent is set once no point refers to the source of the cluster's restore. No later point does.
	independent atomic.Bool
	// independentUntil is an ID up to which no point refers to that source.
	independentUntil atomic.Int64
}

// New returns a Manager. It sends no request before Run.
func New(o Options) *Manager {
	m := &Manager{o: o, requests: requests{added: make(chan struct{}, 1)}}
	m.budget.Limit = o.CatalogBytes
	m.metrics = newMetrics(m)
	if o.Store != nil {
		m.store = countedStore{o.Store, m.metrics}
	}
	return m
}

// Enabled reports whether backup.enable is true.
func (m *Manager) Enabled() bool { return m.o.Settings().Enabled }

var errNotCoordinator = errors.New("the broker is not the backup coordinator")

// Run coordinates backups whenever that is this broker's role, until ctx is done. It requires an object store.
func (m *Manager) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		if m.checkRole() == nil {
			term, stop := while(ctx, m.checkRole)
			m.coordinate(term)
			stop()
		}
		_ = clock.Sleep(ctx, clock.UntilTick(pollInterval)) // the loop checks ctx
	}
	return nil
}

func (m *Manager) checkRole() error {
	if coordinatorOf(m.o.Cluster.Image()) != m.o.NodeID {
		return errNotCoordinator
	}
	return nil
}

// coordinatorOf returns the broker that writes the points, or -1.
func coordinatorOf(img *metadata.Image) int32 {
	if owner := img.StoreOwner(); img.HasBackup() && owner.Sequence > 0 && img.CanSweep(owner.Sweeper) {
		return owner.Sweeper
	}
	return -1
}

// while returns a context that ends with the first error of check, which is called every pollInterval.
func while(ctx context.Context, check func() error) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for clock.Sleep(ctx, clock.UntilTick(pollInterval)) == nil {
			if err := check(); err != nil {
				cancel(err)
			}
		}
	}()
	return ctx, func() {
		cancel(nil)
		<-done
	}
}
