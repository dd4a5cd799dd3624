package logdirs

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// Bounds of the pause before a failed directory is opened again. It doubles while the disk keeps failing.
const (
	firstReturn = 5 * time.Second
	lastReturn  = 2 * time.Minute
)

// Reasons for which a path has no open directory.
var (
	errForeign   = wrongDisk("the directory does not belong to this node")
	errEmpty     = errors.New("the directory is empty, so its disk is not mounted or was replaced")
	errCovered   = errors.New("they may be hidden by the disk that is now mounted")
	errNoLevel   = errors.New("the directory is new, and the cluster does not support several directories yet")
	errNotOpened = errors.New("the directory has not been opened yet")
	errStalled   = errors.New("the disk has still not completed an earlier call")

	errOlderMetadata = wrongDisk("the metadata directory is an older copy")
)

// wrongDisk is an error that a restart cannot fix.
type wrongDisk string

func (e wrongDisk) Error() string { return string(e) }

// Mistake marks the error for the exit status.
func (wrongDisk) Mistake() bool { return true }

// ErrBeforeRecovery means that a secondary directory was left out of a recovery from quorum loss, so it can never be used again.
var ErrBeforeRecovery = errors.New("its logs predate a recovery of the cluster from quorum loss")

// slot is a path in log.dirs other than that of the metadata directory. After Start, only its keep goroutine opens
// and closes directories.
type slot struct {
	m    *Manager
	path string

	disk     atomic.Pointer[disk]  // nil while no directory is open
	why      atomic.Pointer[error] // why none is open
	requests chan replacement

	last     *vfs.Detachable // of the last attempt, whose calls must end before the next one
	pause    time.Duration
	failedAt time.Time

	// Until the list of members has the path, only these fields show that its disk was unmounted.
	firstMount string // its mount point at the first attempt
	hadIOError bool   // a failed XFS rejects even the calls that would find the mount point

	relocated storage.Relocated // applies only at startup
}

// replacement asks a slot to format its path.
type replacement struct {
	validateOnly bool
	result       chan error
}

func newSlot(m *Manager, path string) *slot {
	s := &slot{m: m, path: path, requests: make(chan replacement)}
	s.why.Store(&errNotOpened)
	return s
}

// cause returns why the path has no usable directory, or nil if it has one.
func (s *slot) cause() error {
	if d := s.disk.Load(); d != nil {
		return d.logs.Err()
	}
	return *s.why.Load()
}

// serves reports whether the path has a directory that can be reported as online.
func (s *slot) serves() bool {
	d := s.disk.Load()
	return d != nil && d.logs.Err() == nil && !d.joining.Load()
}

// start completes the identity of a directory that Recover has opened, or else formats a new one.
func (s *slot) start(ctx context.Context) {
	if d := s.disk.Load(); d != nil {
		if err := s.adopt(d); err != nil {
			d.guard.Detach(err)
		}
		return
	}
	empty := errors.Is(s.cause(), errNoLevel) || errors.Is(s.cause(), errEmpty)
	err := s.awaitUnknownDisk(ctx, empty)
	if err != nil {
		s.m.o.Fail(fmt.Errorf("record the data directory %s: %w", s.path, err))
	} else if empty {
		s.awaitIdle(ctx)
		_ = s.open(ctx, s.mayFormat()) // open logs the error
	}
}

// awaitUnknownDisk lists a path as missing if the node has just replaced its metadata directory, and has lost the list of its
// directories with it. An empty path without a dedicated disk may be a mount point. An unusable path becomes an empty mount point
// when the operator removes its disk. The metadata directory need not be fresh: an earlier start may have stopped after the join.
// If it is fresh, it can only list the directories of a failed start, and those must not keep an empty disk offline.
func (s *slot) awaitUnknownDisk(ctx context.Context, empty bool) error {
	m := s.m
	if c := m.o.Config(); !c.ReplaceDisk || c.ReplaceDiskAuto || m.Missing(s.path) && !m.o.Primary.Fresh || !m.o.Image().HasDirectories() {
		return nil
	}
	top := s.ownMountPoint(ctx)
	switch {
	case empty && top != "":
		return m.members.giveUp(s.path)
	case m.Missing(s.path):
		return nil
	}
	var placeholder metadata.ID // giveUpObsolete removes it once the path has a directory
	rand.Read(placeholder[:])
	return m.members.found(placeholder, s.path, top)
}

// ownMountPoint returns the mount point of the path, or "" if its disk may not be mounted, or stalls.
func (s *slot) ownMountPoint(ctx context.Context) string {
	s.awaitIdle(ctx)
	d, err := s.begin()
	if err != nil {
		return ""
	}
	defer d.release()
	if top := d.mountPoint(); !s.m.hasMountPoints(top) {
		return top
	}
	return ""
}

// keep takes the directory offline when it fails, and opens the next one, until ctx ends.
func (s *slot) keep(ctx context.Context) {
	ticker := time.NewTicker(CheckInterval)
	defer ticker.Stop()
	for {
		var failed <-chan struct{}
		var retry <-chan time.Time
		d := s.disk.Load()
		if d != nil {
			failed = d.guard.Detached()
		} else {
			retry = ticker.C
		}
		select {
		case <-ctx.Done():
			return
		case <-failed:
			s.takeOffline(ctx, d)
		case <-retry:
			if time.Since(s.failedAt) >= s.pause && s.open(ctx, s.mayFormat()) == nil {
				s.announce(ctx)
			}
		case r := <-s.requests:
			r.result <- s.replace(ctx, r.validateOnly)
		}
	}
}

func (s *slot) takeOffline(ctx context.Context, d *disk) {
	m, cause := s.m, d.guard.Err()
	m.o.Logger.Error("data directory failed; its replicas are offline", "data_dir", s.path, "logs", len(d.logs.Logs()), "error", cause,
		"advice", s.advice())
	s.why.Store(&cause)
	m.o.Replicas.DirectoriesChanged()
	chans.Signal(m.changed)
	_ = d.close(ctx) // it fails only for a directory that is online
	d.closeExtent()
	m.set.Remove(d.logs)
	s.disk.Store(nil)
	d.release()
	s.backOff()
	if err := m.checkAnyOnline(); err != nil {
		m.o.Fail(err)
	}
}

func (s *slot) backOff() {
	if time.Since(s.failedAt) > 5*lastReturn {
		s.pause = 0
	}
	s.pause, s.failedAt = min(max(2*s.pause, firstReturn), lastReturn), time.Now()
}

// announce tells the other components of a directory that was opened while the node runs.
func (s *slot) announce(ctx context.Context) {
	m, d := s.m, s.disk.Load()
	m.o.Logger.Info("data directory is online", "data_dir", s.path, "directory_id", metadata.FormatID(d.id), "logs", len(d.logs.Logs()))
	if err := m.o.Replicas.DirectoryAdded(ctx, d.logs); err != nil && ctx.Err() == nil {
		m.o.Logger.Warn("cannot remove obsolete logs; the next start retries", "data_dir", s.path, "error", err)
	}
	d.joining.Store(false)
	m.o.Opened(d.logs)
	chans.Signal(m.changed)
}

// mayFormat reports whether an empty path may become a new directory without an operator's request.
func (s *slot) mayFormat() bool {
	m := s.m
	if len(m.members.missingAt(s.path)) > 0 && !m.o.Config().ReplaceDiskAuto {
		return false
	}
	return m.o.Image().HasDirectories()
}

// replace formats the path at an operator's request.
func (s *slot) replace(ctx context.Context, validateOnly bool) error {
	if s.disk.Load() != nil {
		return s.cause() // nil if another directory has taken the path
	}
	s.awaitIdle(ctx)
	if validateOnly {
		d, err := s.begin()
		if err != nil {
			return err
		}
		defer d.release()
		if err := s.checkEmpty(d); err != nil {
			return err
		}
		return d.checkWritable()
	}
	err := s.open(ctx, true)
	if err == nil {
		s.announce(ctx)
	}
	return err
}

// awaitIdle lets the previous attempt release the path, which it does in the background. Until then, begin reports a stall.
func (s *slot) awaitIdle(ctx context.Context) {
	const limit, pause = 5 * time.Second, time.Millisecond
	deadline := time.Now().Add(limit)
	for s.last != nil && !s.last.Idle() && ctx.Err() == nil && time.Now().Before(deadline) {
		time.Sleep(pause)
	}
}

// begin starts an attempt to use the path.
func (s *slot) begin() (*disk, error) {
	if s.last != nil && !s.last.Idle() {
		return nil, errStalled
	}
	d := newSecondary(s.m, s.path)
	s.last = d.guard
	return d, nil
}

// open opens the directory at the path and recovers its logs. With format, an empty path becomes a new directory.
func (s *slot) open(ctx context.Context, format bool) error {
	d, err := s.begin()
	if err != nil {
		return err // the cause of the stall remains the reason
	}
	if err = s.claim(d, format); err == nil {
		if err = s.recover(ctx, d); err != nil {
			s.backOff()
		}
	}
	if err != nil {
		d.release()
		if before := *s.why.Swap(&err); before.Error() != err.Error() && ctx.Err() == nil && (s.m.epoch.Load() > 0 || !errors.Is(err, errNoLevel)) {
			s.m.o.Logger.Error("data directory is offline", "data_dir", s.path, "error", err, "advice", s.advice())
		}
		return err
	}
	d.joining.Store(s.m.stopKeeping != nil)
	s.m.set.Add(d.logs)
	d.startServing()
	s.disk.Store(d)
	return nil
}

// claim identifies and locks the directory at the path.
func (s *slot) claim(d *disk, format bool) error {
	m := s.m
	meta, err := d.loadMeta()
	if err != nil && s.firstMount == "" && !m.Missing(s.path) {
		s.firstMount, s.hadIOError = d.mountPoint(), errors.Is(err, syscall.EIO)
	}
	corrupt := (errors.Is(err, datadir.ErrChecksum) || errors.Is(err, datadir.ErrLostMeta)) && s.checkNotKafka(d) == nil
	if corrupt {
		meta, err = s.recognize(d, err)
	}
	switch {
	case errors.Is(err, datadir.ErrNoMeta) && format:
		return s.format(d)
	case errors.Is(err, datadir.ErrNoMeta) && len(m.members.missingAt(s.path)) > 0:
		return s.whyEmpty(d)
	case errors.Is(err, datadir.ErrNoMeta):
		return errNoLevel
	case errors.Is(err, datadir.ErrIdentity), errors.Is(err, datadir.ErrExporting):
		return cmp.Or(s.checkNotKafka(d), err)
	case err != nil:
		return err
	}
	if err := errors.Join(datadir.CheckNotKafka(d.fs, s.path), m.o.Primary.Owns(s.path, meta)); err != nil {
		return fmt.Errorf("%w: %w", errForeign, err)
	}
	// A start without any disk leaves such a directory on the mount point, although the cluster rejects the node.
	if meta.ClusterID == "" && meta.Owner != m.primary.id {
		if err := s.checkMounted(d); err != nil {
			return err
		}
	}
	d.id = meta.DirectoryID
	if err := s.checkUncovered(d); err != nil {
		return err
	}
	d.unowned.Store(meta.Owner != m.primary.id && m.epoch.Load() == 0)
	if err := m.checkReturn(d.id); err != nil {
		return err
	}
	if err := s.checkLinks(d); err != nil {
		return err
	}
	if !corrupt {
		if err := d.mark(); err != nil {
			return err
		}
	}
	if d.lock, err = datadir.Lock(d.fs, s.path); err != nil {
		return err
	}
	if err := d.checkRemembered(meta.Owner); err != nil {
		return err
	}
	if corrupt {
		if err := s.identify(d); err != nil {
			return err
		}
		m.o.Logger.Warn("rewrote corrupt or missing meta.properties of data directory; check its disk", "data_dir", s.path)
	}
	return m.members.found(d.id, s.path, d.mountPoint())
}

// checkUncovered rejects an outdated directory that the unmount of a disk has revealed: one that the node created before that disk
// was mounted, or the original of files that were copied to it. Replicas in it would disappear when the disk returns.
func (s *slot) checkUncovered(d *disk) error {
	now := d.mountPoint()
	for _, missing := range s.m.members.missingAt(s.path) {
		if !unmounted(missing, now) {
			continue
		}
		// An operator may have unmounted the disk to reach the last copies of some partitions. Before the registration, the
		// image may be too old to show that.
		needed := s.m.epoch.Load() > 0 && len(s.m.replicasIn([]datadir.Member{{ID: d.id}})) > 0
		outdated := !needed && indexOf(s.m.members.all(), d.id) < 0
		if missing.ID == d.id {
			recorded, own, err := d.loadExtents()
			if err != nil {
				return err
			}
			outdated = own.Sequence > 0 && own.Sequence < recorded.Peer
		}
		if outdated {
			return fmt.Errorf("%s, and the files on the mount point are outdated; to use them anyway, move them "+
				"to another path of log.dirs", describeUnmounted(missing.MountPoint))
		}
	}
	return nil
}

// whyEmpty returns the error for the empty path of a missing directory.
func (s *slot) whyEmpty(d *disk) error {
	now := d.mountPoint()
	for _, missing := range s.m.members.missingAt(s.path) {
		if covered(missing, now) {
			return fmt.Errorf("%w; its files were on the file system of %s, so %w at %s", errEmpty, missing.MountPoint, errCovered, now)
		}
	}
	return errEmpty
}

// checkLinks repeats a check of datadir.Survey, which has not seen a directory that was missing at startup.
func (s *slot) checkLinks(d *disk) error {
	if s.m.epoch.Load() == 0 {
		return nil
	}
	for _, name := range datadir.LogNames(d.fs, s.path) {
		topic, partition, _ := datadir.ParseLogName(name)
		for _, l := range s.m.set.Copies(topic, partition) {
			if err := datadir.CheckSeparate(d.fs, name, s.path, l.Directory().Path()); err != nil {
				return err
			}
		}
	}
	return nil
}

// recognize returns the identity of a directory whose meta.properties is corrupt or missing, or else cause. A secondary
// directory has only its own extent, which is named by its ID. So has a copy of it, which is at another path. A copy of the
// metadata directory has extents too, and the list of members.
func (s *slot) recognize(d *disk, cause error) (*datadir.Meta, error) {
	m := s.m
	if lists, err := vfs.Exists(d.fs, filepath.Join(s.path, datadir.MembersName)); lists || err != nil {
		return nil, cause
	}
	for _, member := range m.members.missingAt(s.path) {
		own, err := datadir.LoadExtent(d.fs, s.path, member.ID)
		switch {
		case err != nil || own.Sequence == 0:
		case errors.Is(cause, datadir.ErrLostMeta) && m.epoch.Load() > 0: // an operator may be emptying or filling the directory
			return nil, fmt.Errorf("%s is missing; if the other files are complete, restart the node, which rewrites it", datadir.MetaPath(s.path))
		default:
			return &datadir.Meta{NodeID: m.node, DirectoryID: member.ID, Owner: m.primary.id}, nil
		}
	}
	return nil, cause
}

// checkNotKafka has its own remedy, because kafka.import has no effect on a node that already has Chronik's metadata.
func (s *slot) checkNotKafka(d *disk) error {
	err := datadir.CheckNotKafka(d.fs, s.path)
	if datadir.IsKafka(d.fs, s.path) {
		err = fmt.Errorf("%s holds Apache Kafka's data, which a node imports only with all its other directories; remove the path from log.dirs, "+
			"or, if it has the last copy of a partition, run 'chronik-server kafka undo' on all nodes and import again", s.path)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errForeign, err)
	}
	return nil
}

// checkEmpty returns an error unless the path can be formatted.
func (s *slot) checkEmpty(d *disk) error {
	if _, err := d.loadMeta(); !errors.Is(err, datadir.ErrNoMeta) {
		return errors.Join(errors.New("the directory is not empty, or cannot be read"), err)
	}
	if err := s.checkNotKafka(d); err != nil {
		return err
	}
	return s.checkMounted(d)
}

// checkMounted returns an error if the path had a disk that is no longer mounted.
func (s *slot) checkMounted(d *disk) error {
	now, before := d.mountPoint(), s.m.members.missingAt(s.path)
	if s.hadIOError && s.m.hasMountPoints(now) {
		return errEmpty
	}
	if len(before) == 0 {
		before = []datadir.Member{{Path: datadir.Absolute(s.path), MountPoint: s.firstMount}}
	}
	for _, missing := range before {
		if unmounted(missing, now) {
			return fmt.Errorf("%w: %s", errEmpty, describeUnmounted(missing.MountPoint))
		}
	}
	return nil
}

// format makes an empty path a new directory.
func (s *slot) format(d *disk) (err error) {
	m := s.m
	if err := s.checkEmpty(d); err != nil {
		return err
	}
	if err := vfs.MkdirAllDurable(d.fs, s.path); err != nil {
		return err
	}
	if d.lock, err = datadir.Lock(d.fs, s.path); err != nil {
		return err
	}
	rand.Read(d.id[:])
	if err := s.identify(d); err != nil {
		return err
	}
	m.o.Logger.Info("formatted data directory", "data_dir", s.path, "directory_id", metadata.FormatID(d.id))
	return m.members.found(d.id, s.path, d.mountPoint())
}

// identify writes meta.properties to a directory that has no valid one, and makes that file its marker.
func (s *slot) identify(d *disk) error {
	if err := s.writeMeta(d); err != nil {
		return err
	}
	return d.mark()
}

// writeMeta writes meta.properties, unless it is current. The cluster ID is unknown until the node has registered,
// and changes in a clone of the cluster.
func (s *slot) writeMeta(d *disk) error {
	m := s.m
	img := m.o.Image()
	want := &datadir.Meta{NodeID: m.node, ClusterID: img.ClusterID(), Generation: img.Generation(), DirectoryID: d.id, Owner: m.primary.id}
	want.InitialVoters = m.o.Primary.InitialVoters()
	if meta, err := d.loadMeta(); err == nil && meta.ClusterID == want.ClusterID && meta.Owner == want.Owner &&
		max(meta.Generation, 1) == max(want.Generation, 1) && slices.Equal(meta.InitialVoters, want.InitialVoters) {
		return nil
	}
	return datadir.SaveMeta(d.fs, s.path, want)
}

// adopt completes the identity of a directory after the registration, and then records its cluster in the list of members. A
// fork then rejects the directory of its original, which has the same ID. On a full disk, the next start repeats both steps.
func (s *slot) adopt(d *disk) error {
	d.unowned.Store(false)
	err := s.writeMeta(d)
	if err == nil {
		err = s.m.members.setCluster(d.id, s.m.o.Image().ClusterID())
	}
	if vfs.OutOfSpace(err) {
		return nil
	}
	return err
}

// recover opens the logs of a claimed directory.
func (s *slot) recover(ctx context.Context, d *disk) error {
	m, epoch := s.m, s.m.epoch.Load()
	recorded, own, err := d.loadExtents()
	if err != nil {
		return err
	}
	if err := d.checkWhole(recorded); err != nil {
		return err
	}
	d.reserve = datadir.OpenReserve(d.fs, s.path, m.o.Storage.Logger)
	registration, err := datadir.LoadRegistration(d.fs, s.path)
	if err != nil {
		return err
	}
	_, clean, err := datadir.LoadCleanShutdown(d.fs, s.path)
	if err != nil {
		return err
	}
	d.registered, d.clean = registration.Epoch, clean && epoch == 0 // a log that returns later proves nothing by being intact
	d.wasOffline = d.registered < m.o.Primary.Registered || own.Sequence < recorded.Sequence
	if err := datadir.RemoveCleanShutdown(d.fs, s.path); err != nil {
		return err
	}
	if err := d.open(false); err != nil {
		return err
	}
	if epoch == 0 {
		d.logs.Expect(s.relocated)
	}
	d.check(true)
	d.startWatching()
	if err = d.logs.Recover(ctx); err == nil {
		err = d.checkExtent(recorded, own)
	}
	if err == nil && epoch > 0 {
		d.noteEpoch(epoch)
		d.logs.SetCordoned(m.cordoned(s.path))
		err = s.adopt(d)
	}
	if failure := d.guard.Err(); failure != nil {
		err = failure
	}
	if err != nil {
		d.guard.Detach(err)
		_ = d.close(ctx) // it fails only for a directory that is online
	}
	return err
}
