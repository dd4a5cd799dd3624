package logdirs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Primary is the metadata directory, which the node has locked.
type Primary struct {
	Path    string
	ID      metadata.ID
	Watch   *vfs.Watch // its file system
	Reserve *datadir.Reserve
	Clean   bool // the last shutdown was clean
	Fresh   bool // the node has not joined a cluster yet
	// Registered is the broker epoch of the previous run.
	Registered int64
	// Owns returns an error unless the secondary directory with this path and identity belongs to the node.
	Owns func(path string, meta *datadir.Meta) error
	// InitialVoters returns the initial voters in its meta.properties.
	InitialVoters func() []datadir.InitialVoter
}

// Options configure a Manager. All fields are required.
type Options struct {
	FS      vfs.FS // without the detection of stalls
	Primary Primary
	Layout  datadir.Layout
	// Config returns the current configuration.
	Config func() *config.Config
	// Storage has the options that all directories share. The manager sets those that differ.
	Storage  storage.DirectoryOptions
	Replicas *replica.Manager
	// NoCopyRoom returns the error of a mirrored topic that has reached the reserve of a disk.
	NoCopyRoom func(reserve int64) error

	Image func() *metadata.Image
	// Submit sends a command to the controller. A rejection is an error.
	Submit func(context.Context, *clusterv1.Command) (*clusterv1.Answer, error)
	// Opened is called for each directory that is opened while the node runs.
	Opened func(*storage.Directory)
	// Fail makes the node exit.
	Fail func(error)

	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Manager runs the data directories of a node. Call Recover, Start after the registration, and Close.
type Manager struct {
	o        Options
	node     int32
	timeout  time.Duration // disk.stall.timeout.ms
	set      *storage.Directories
	primary  *disk
	slots    []*slot
	members  *members
	swapped  []string // see swappedLogDirs
	mounts   []string // the mount points that Recover has found
	contents sync.Map // by directory ID; see needed.go

	epoch   atomic.Int64  // the broker epoch; 0 before the registration
	changed chan struct{} // capacity 1: wakes the reporter
	report  report
	listing chan struct{} // a mutex for SetState, locked by sending

	stopKeeping context.CancelFunc // nil before Start
	keepers     sync.WaitGroup
}

// New opens the metadata directory, and starts no goroutine.
func New(o Options) (*Manager, error) {
	c := o.Config()
	m := &Manager{o: o, node: c.NodeID, timeout: c.DiskStallTimeout, changed: make(chan struct{}, 1), listing: make(chan struct{}, 1)}
	p := o.Primary
	m.primary = &disk{m: m, path: p.Path, id: p.ID, fs: p.Watch, watch: p.Watch, reserve: p.Reserve, clean: p.Clean}
	err := m.primary.mark()
	if err != nil {
		return nil, err
	}
	m.members, err = loadMembers(m)
	if err != nil {
		return nil, err
	}
	m.swapped = m.swappedLogDirs()
	if m.swapped != nil {
		o.Logger.Warn("metadata.log.dir has swapped its mount point with a log directory; correct the mounts or the settings",
			"metadata_dir", o.Primary.Path, "data_dir", c.MetadataDir)
	}
	for _, path := range m.logDirs() {
		if !datadir.SamePath(path, o.Primary.Path) {
			m.slots = append(m.slots, newSlot(m, path))
		}
	}
	m.set = storage.NewDirectories(len(m.slots)+1, o.Registerer)
	m.loadContents()
	// A node that has had only this directory may need it until the cluster supports several; see separateMetadata.
	separate := p.Fresh || m.members.several() || len(o.Layout.Secondaries()) > 0
	if err := m.primary.open(separate && !listsPath(m.logDirs(), p.Path)); err != nil {
		return nil, err
	}
	m.set.Add(m.primary.logs)
	// A node that is left with one directory keeps the rules for several. Otherwise, the entry of a removed disk in
	// cordoned.log.dirs would cordon the whole node at some later restart.
	if len(m.slots) > 0 || len(m.members.all()) > 0 {
		m.set.SetAwaited(m.members.awaited())
	}
	o.Registerer.MustRegister(newCollector(m))
	return m, nil
}

// swappedLogDirs returns the actual paths of log.dirs if one of them has swapped its mount point with a separate
// metadata.log.dir, and otherwise nil. A metadata directory with partitions is not a separate one, so then only the setting is wrong.
func (m *Manager) swappedLogDirs() []string {
	c := m.o.Config()
	at := slices.IndexFunc(c.LogDirs, m.HasMetadata)
	// The log directory may be missing now. It has then taken the former path of the metadata directory; see seenAt.
	taken := listsPath(m.o.Layout.Secondaries(), c.MetadataDir) ||
		slices.ContainsFunc(m.members.all(), func(d datadir.Member) bool { return datadir.SamePath(d.Path, c.MetadataDir) })
	if at < 0 || listsPath(c.LogDirs, c.MetadataDir) || !taken || m.primary.hasLogs() {
		return nil
	}
	return slices.Replace(slices.Clone(c.LogDirs), at, at+1, c.MetadataDir)
}

// logDirs returns the paths of the directories that get partitions.
func (m *Manager) logDirs() []string {
	if m.swapped != nil {
		return m.swapped
	}
	return m.o.Config().LogDirs
}

// Set returns the directories that are online.
func (m *Manager) Set() *storage.Directories { return m.set }

// Metadata returns the metadata directory.
func (m *Manager) Metadata() *storage.Directory { return m.primary.logs }

// HasMetadata reports whether a path names the metadata directory.
func (m *Manager) HasMetadata(path string) bool { return datadir.SamePath(path, m.primary.path) }

// WasOffline reports whether a directory was offline at the end of the node's previous run, or has failed since.
func (m *Manager) WasOffline(dir *storage.Directory) bool {
	return slices.ContainsFunc(m.disks(), func(d *disk) bool { return d.logs == dir && d.wasOffline })
}

// disks returns the open directories, the metadata directory first. Some may just have failed.
func (m *Manager) disks() []*disk {
	disks := []*disk{m.primary}
	for _, s := range m.slots {
		if d := s.disk.Load(); d != nil {
			disks = append(disks, d)
		}
	}
	return disks
}

// logDisks returns the online directories that are among log.dirs.
func (m *Manager) logDisks() []*disk {
	return slices.DeleteFunc(m.disks(), func(d *disk) bool { return d.logs.MetadataOnly() || d.logs.Err() != nil })
}

// Recover opens the logs of all directories concurrently. A secondary directory that cannot be opened is offline.
func (m *Manager) Recover(ctx context.Context) error {
	if err := m.checkMetadataAge(); err != nil {
		return err
	}
	m.findRelocated()
	m.primary.startWatching()
	errs := make([]error, len(m.slots)+1)
	var opening sync.WaitGroup
	for i, s := range m.slots {
		opening.Go(func() {
			if err := s.open(ctx, false); errors.Is(err, vfs.ErrLocked) || errors.Is(err, errForeign) || errors.Is(err, errOlderMetadata) {
				errs[i+1] = err
			}
		})
	}
	if err := m.primary.logs.Recover(ctx); err != nil {
		errs[0] = fmt.Errorf("recover the logs in %s: %w", m.primary.path, err)
	} else {
		m.primary.startServing()
	}
	opening.Wait()
	if err := errors.Join(errs...); err != nil || ctx.Err() != nil {
		return errors.Join(err, ctx.Err())
	}
	m.mounts = m.findMounts()
	m.formatIfNoneOnline(ctx)
	m.applyCordons()
	return m.checkAnyOnline()
}

// findRelocated gives each directory the recovery points of the logs that an operator has moved there.
func (m *Manager) findRelocated() {
	if len(m.slots) == 0 {
		return
	}
	dirs := []storage.Inventory{storage.TakeInventory(m.primary.fs, m.primary.path)}
	for _, path := range m.o.Layout.Secondaries() {
		d := newSecondary(m, path)
		defer d.release()
		dirs = append(dirs, storage.TakeInventory(d.fs, path))
	}
	for path, relocated := range storage.FindRelocated(dirs) {
		if s := m.slotAt(path); s != nil {
			s.relocated = relocated
		} else if path == m.primary.path {
			m.primary.logs.Expect(relocated)
		}
	}
}

// formatIfNoneOnline lets a node with a separate metadata directory start if it is new, or has lost all other disks. It
// needs one directory whatever the feature level, and Replace needs a running node. So this formats one path that is new, or
// whose replacement the configuration permits. The others wait for Start.
func (m *Manager) formatIfNoneOnline(ctx context.Context) {
	c := m.o.Config()
	replaces := c.ReplaceDisk || c.ReplaceDiskAuto
	var preferred, doubtful []*slot
	for _, s := range m.slots {
		if replaces && m.hasMountPoints(s.firstMount) {
			doubtful = append(doubtful, s)
		} else {
			preferred = append(preferred, s)
		}
	}
	for _, s := range slices.Concat(preferred, doubtful) {
		usable := errors.Is(s.cause(), errNoLevel) || errors.Is(s.cause(), errEmpty) && replaces
		if usable && len(m.logDisks()) == 0 {
			s.awaitIdle(ctx)
			_ = s.open(ctx, true) // open logs the error
		}
	}
}

// Registration returns the online directories, the metadata directory first, and the broker epochs that the
// secondary ones have recorded.
func (m *Manager) Registration() (ids [][16]byte, secondaryEpochs []int64) {
	for _, d := range m.disks() {
		ids = append(ids, d.id)
		if d != m.primary {
			secondaryEpochs = append(secondaryEpochs, d.registered)
		}
	}
	return ids, secondaryEpochs
}

// NoteEpoch records the broker epoch in the secondary directories. The metadata directory must record it afterward,
// so that a crash in between does not make them look like older copies.
func (m *Manager) NoteEpoch(epoch int64) {
	for _, d := range m.disks()[1:] {
		d.noteEpoch(epoch)
	}
}

// Start formats the new directories of a registered broker, reports them, and keeps watching all of them until Close.
func (m *Manager) Start(ctx context.Context, epoch int64) {
	m.epoch.Store(epoch)
	if !m.set.Several() {
		return
	}
	var registered []metadata.ID
	for _, d := range m.disks() {
		registered = append(registered, d.id)
	}
	m.report.listed.Store(&registered)
	var opening sync.WaitGroup
	for _, s := range m.slots {
		opening.Go(func() { s.start(ctx) })
	}
	opening.Wait()
	m.synchronize(ctx)
	keeping, cancel := context.WithCancel(context.WithoutCancel(ctx))
	m.stopKeeping = cancel
	for _, s := range m.slots {
		m.keepers.Go(func() { s.keep(keeping) })
	}
	m.keepers.Go(func() { m.runReporter(keeping) })
}

// OnImage implements metadata.Subscriber.
func (m *Manager) OnImage(*metadata.Image, *metadata.Delta) { chans.Signal(m.changed) }

// controllerOnly reports whether the node has no replicas, and so needs only its metadata directory. It still opens the others,
// because an import, an export or a change of its roles uses them.
func (m *Manager) controllerOnly() bool { return !m.o.Config().HasRole(config.RoleBroker) }

// checkAnyOnline returns an error if none of a broker's log.dirs is online.
func (m *Manager) checkAnyOnline() error {
	if len(m.logDisks()) > 0 || m.controllerOnly() {
		return nil
	}
	errs := []error{errors.New("all data directories have failed")}
	for _, s := range m.slots {
		errs = append(errs, fmt.Errorf("%s: %w", s.path, s.cause()))
	}
	return errors.Join(errs...)
}

// Close flushes and closes all logs. An error means that the shutdown is not clean; it is storage.ErrNotRecovered if
// Recover has not finished. Call Release afterward.
func (m *Manager) Close(ctx context.Context) error {
	if m.stopKeeping != nil {
		m.stopKeeping()
		m.keepers.Wait()
	}
	disks := m.disks()
	errs := make([]error, len(disks))
	var closing sync.WaitGroup
	for i, d := range disks {
		closing.Go(func() { errs[i] = d.close(ctx) })
	}
	closing.Wait()
	for _, d := range disks[1:] {
		d.closeExtent()
	}
	if errs[0] != nil {
		return errs[0]
	}
	for _, d := range m.members.missing() {
		if m.epoch.Load() > 0 && m.listedInImage(d.ID) {
			errs = append(errs, fmt.Errorf("the shutdown is not clean, because the controller has not recorded the failure of the data "+
				"directory %s; check its disk, and start the node again", d.Path))
		}
	}
	return errors.Join(errs...)
}

// MarkClean writes the clean shutdown marker of the secondary directories, after Close has succeeded.
func (m *Manager) MarkClean(epoch int64) {
	for _, d := range m.disks()[1:] {
		if err := d.reserve.Room(func() error { return datadir.WriteCleanShutdown(d.fs, d.path, epoch) }); err != nil && d.logs.Err() == nil {
			m.o.Logger.Warn("cannot mark data directory as clean; the next start recovers its logs", "data_dir", d.path, "error", err)
		}
	}
}

// Release unlocks the secondary directories, and ends the remaining goroutines.
func (m *Manager) Release() {
	for _, d := range m.disks() {
		d.release()
	}
}
