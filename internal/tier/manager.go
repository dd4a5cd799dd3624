package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/rate"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Cluster provides the metadata and the controller.
type Cluster interface {
	Image() *metadata.Image
	// Sync returns when Image has every change that was committed before the call.
	Sync(ctx context.Context) error
	Submit(ctx context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error)
}

// Backups is the other user of the cluster's prefix in the store.
type Backups interface {
	// Enabled reports whether the cluster writes restore points.
	Enabled() bool
	// Points returns the restore points under the cluster's prefix, the oldest first.
	Points(ctx context.Context) ([]metadata.BackupPoint, error)
	// KeepNewest exempts the newest of those points, and the newest complete one, from expiry.
	KeepNewest(ctx context.Context) error
	// StartListing precedes a sweep's listing. visit receives the keys of partitions.
	StartListing() (visit func(key string))
	// Garbage returns the keys that backups no longer need. keys has the other keys of that listing, sorted, and img is newer
	// than the listing. Until the next call, needed reports whether a restore point needs an object of a partition. It is nil
	// if that is unknown. The results are valid even if there is an error.
	Garbage(ctx context.Context, img *metadata.Image, keys []string) (garbage []string, needed func(key string) bool, err error)
}

// Options configure a Manager. All fields are required.
type Options struct {
	NodeID int32
	Store  objectstore.Store
	// Location names the store, without secrets. It is empty if the broker only reads the source of a cluster restore.
	Location string
	// Endpoint is remote.storage.endpoint.url, which may be empty.
	Endpoint string
	Cluster  Cluster
	Replicas *replica.Manager
	// ReadReplica returns some batches of a broker's log from an offset on. Without any, that log has no records before next.
	ReadReplica func(ctx context.Context, broker int32, id storage.LogID, from int64) (_ []record.Batch, next int64, err error)
	Settings    func() config.Tiering // the current values
	// SpoolDir is the directory in FS for the temporary files of copies. The caller empties it when the node starts.
	SpoolDir string
	// SpoolReserve returns the free bytes that concurrent copies leave on the disk of SpoolDir.
	SpoolReserve func() int64
	// PlacePath is the path of PlaceFile in FS.
	PlacePath string
	FS        vfs.FS
	// SweepBytes is the memory for the keys of tiered objects in a sweep. 0 or less selects a default.
	SweepBytes int64

	Clock      clock.Clock
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Manager is the write side of tiered storage on one broker.
type Manager struct {
	o        Options
	metrics  *metrics
	quota    rate.Pacer
	ledger   *ledger
	backups  Backups                  // may be nil
	consent  Consent                  // may be nil
	onRepair func(manifest.Partition) // may be nil
	spools   atomic.Int64             // names the files in SpoolDir
	spooled  atomic.Int64             // the bytes that copies have reserved there
	serial   atomic.Uint32            // names objects; it starts at a random number

	leaders  atomic.Pointer[map[manifest.Partition]*leader] // replaced by the scheduler
	owned    atomic.Bool                                    // the result of the last conclusive owner check
	disputed atomic.Bool                                    // the last owner check found the dispute object
	marked   atomic.Bool                                    // the store had this broker's marker at the last check
	auditAll atomic.Bool                                    // the store may have lost any object
	located  atomic.Bool                                    // a claim of this process has succeeded, or the operator has confirmed the store

	ownerObjects atomic.Int64    // their number at the last owner check
	lastImage    *metadata.Image // only OnImage uses it
	discards     discards
	strays       atomic.Pointer[map[string]strayCheck] // by path; replaced by runStrays

	scheduleNow, checkNow, evictNow, auditNow, discardNow, renewNow chan struct{} // capacity 1
	// claiming has capacity 1. It is a lock that a canceled caller stops waiting for.
	claiming                                               chan struct{}
	ownerFailure, sweepFailure, evictFailure, auditFailure failure
}

// New returns a Manager. It sends no request before Run.
func New(o Options) *Manager {
	m := &Manager{
		o: o, ledger: newLedger(), scheduleNow: make(chan struct{}, 1), checkNow: make(chan struct{}, 1),
		evictNow: make(chan struct{}, 1), auditNow: make(chan struct{}, 1), claiming: make(chan struct{}, 1),
		discardNow: make(chan struct{}, 1), renewNow: make(chan struct{}, 1), lastImage: metadata.Empty(),
	}
	m.leaders.Store(&map[manifest.Partition]*leader{})
	m.strays.Store(&map[string]strayCheck{})
	m.serial.Store(rand.Uint32())
	m.metrics = newMetrics(m)
	return m
}

// SetBackups connects the manager to backups. It must precede Run.
func (m *Manager) SetBackups(b Backups) { m.backups = b }

// OnRepair sets the function that is called when a partition no longer has missing or corrupt objects. The function must
// not block. OnRepair must precede Run.
func (m *Manager) OnRepair(notify func(manifest.Partition)) { m.onRepair = notify }

// Run works until ctx is done. The broker must be registered.
func (m *Manager) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	if m.o.Location != "" { // without an owner check, nothing is written
		wg.Go(func() { m.runOwnerChecks(ctx) })
		wg.Go(func() { m.runRenewals(ctx) })
	}
	wg.Go(func() { m.runRetention(ctx) })
	wg.Go(func() { m.runSweeps(ctx) })
	wg.Go(func() { m.runEvictions(ctx) })
	wg.Go(func() { m.runDiscards(ctx) })
	wg.Go(func() { m.runStrays(ctx) })
	wg.Go(func() { m.runAudits(ctx) })
	m.schedule(ctx)
	wg.Wait()
	return nil
}

// OnImage implements metadata.Subscriber.
func (m *Manager) OnImage(img *metadata.Image, d *metadata.Delta) {
	if startsCut(img, d) {
		chans.Signal(m.scheduleNow)
	}
	if d.Cluster || len(d.Brokers()) > 0 || startsRestore(m.lastImage, img, d) {
		chans.Signal(m.checkNow)
	}
	if img.StoreOwner().Sweeper == m.o.NodeID && hasCommit(m.lastImage, img, d) {
		chans.Signal(m.renewNow)
	}
	m.lastImage = img
}

// OnEviction is the callback for storage.Directory.OnEviction.
func (m *Manager) OnEviction() { chans.Signal(m.evictNow) }

// RaiseStart implements replica.Tier.
func (m *Manager) RaiseStart(ctx context.Context, p *replica.Partition, leaderEpoch int32, offset int64) error {
	return m.trim(ctx, &clusterv1.TrimTier{Leader: m.leadership(idOf(p), leaderEpoch), Start: offset})
}

// EndState implements replica.Tier.
func (m *Manager) EndState(ctx context.Context, p *replica.Partition) (replica.TieredState, error) {
	// Replicas receive an image before Image returns it. With an earlier pointer, the leader would reuse uploaded offsets.
	img, err := m.currentImage(ctx)
	if err != nil {
		return replica.TieredState{}, err
	}
	current := img.Partition(p.TopicID, p.Index)
	if current == nil {
		return replica.TieredState{}, replica.ErrNotLeader
	}
	root, err := m.loadManifest(ctx, idOf(p), current.Tier())
	if isFault(err) && !current.Tier().Adopting && !current.Tier().Borrows(img.ClusterID()) {
		err = fmt.Errorf("%w; this leader's log is too short to rebuild that manifest, so restore it from the bucket's versions, or "+
			"start the previous leader, stop node %d, and run 'chronik-server partition elect --unclean'", err, m.o.NodeID)
	}
	if err != nil {
		return replica.TieredState{}, err
	}
	state := replica.TieredState{End: current.Tier().End, Producers: root.Producers, Aborted: root.Aborted}
	for _, e := range root.Epochs {
		state.Epochs = append(state.Epochs, storage.Epoch(e))
	}
	return state, nil
}

func (m *Manager) newNonce(id manifest.Partition) uint64 { return id.Nonce(m.serial.Add(1)) }

func idOf(p *replica.Partition) manifest.Partition {
	return manifest.Partition{Topic: p.TopicID, Index: p.Index}
}

func (m *Manager) leadership(id manifest.Partition, epoch int32) *clusterv1.TierLeader {
	return &clusterv1.TierLeader{BrokerId: m.o.NodeID, TopicId: id.Topic[:], Index: id.Index, LeaderEpoch: epoch}
}

func (m *Manager) trim(ctx context.Context, c *clusterv1.TrimTier) error {
	return m.submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_TrimTier{TrimTier: c}})
}

// errInterrupted marks work that the state of the cluster has prevented, such as a new leader or a lost quorum. It
// is retried, and is not a problem of tiered storage.
var errInterrupted = errors.New("interrupted")

func interrupted(cause error) error {
	if cause == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", errInterrupted, cause)
}

const submitTimeout = 30 * time.Second

// submit returns nil when this node's image has the effect of a command.
func (m *Manager) submit(ctx context.Context, cmd *clusterv1.Command) error {
	ctx, cancel := context.WithTimeout(ctx, submitTimeout)
	defer cancel()
	answer, err := m.o.Cluster.Submit(ctx, cmd)
	if answer.GetCode() == int32(metadata.CodeInvalidRequest) {
		return metadata.AnswerError(answer)
	}
	if err = cmp.Or(err, metadata.AnswerError(answer)); err == nil && m.o.Cluster.Image().Index() < answer.GetIndex() {
		err = m.o.Cluster.Sync(ctx)
	}
	return interrupted(err)
}

// currentImage returns an image with all changes that were committed before the call.
func (m *Manager) currentImage(ctx context.Context) (*metadata.Image, error) {
	err := m.o.Cluster.Sync(ctx)
	return m.o.Cluster.Image(), interrupted(err)
}
