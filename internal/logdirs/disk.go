package logdirs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

const (
	// writeProbeChecks is how many checks of a directory pass between two that write to it.
	writeProbeChecks = 10
	probeName        = "directory-probe.tmp"
)

// disk is an open data directory.
type disk struct {
	m       *Manager
	path    string
	id      metadata.ID
	fs      vfs.FS
	watch   *vfs.Watch
	guard   *vfs.Detachable // nil for the metadata directory
	lock    io.Closer       // nil for the metadata directory
	marker  vfs.Marker
	reserve *datadir.Reserve
	space   *space
	logs    *storage.Directory

	clean      bool  // the directory was closed cleanly
	registered int64 // the broker epoch that it had recorded when it was opened
	wasOffline bool  // it has missed the last broker epoch or the last sequence number of its extent
	extent     extent

	recovered atomic.Bool               // all its logs are open
	joining   atomic.Bool               // it was opened while the node runs, and its replicas are not ready yet
	unowned   atomic.Bool               // it names an earlier metadata directory, and the node has not registered yet
	probing   chan struct{}             // a mutex, locked by sending, because it is held across I/O
	slowAt    atomic.Pointer[time.Time] // when the disk was last slow while another one was not
	stalls    group                     // detects stalls until release
	watching  group                     // checks the disk and its space
	serving   group                     // does the background work of the logs
}

// group is a set of goroutines that are stopped together. The zero value is empty.
type group struct {
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func (g *group) start(run func(context.Context)) {
	if g.ctx == nil {
		g.ctx, g.cancel = context.WithCancel(context.Background())
	}
	g.running.Go(func() { run(g.ctx) })
}

func (g *group) stop() {
	if g.cancel != nil {
		g.cancel()
		g.running.Wait()
	}
}

// newSecondary returns a directory that is not identified yet, and starts to watch its disk for stalls.
func newSecondary(m *Manager, path string) *disk {
	watch := vfs.NewWatch(m.o.FS, path, m.timeout)
	guard := vfs.NewDetachable(watch)
	d := &disk{m: m, path: path, fs: guard, watch: watch, guard: guard}
	d.stalls.start(func(ctx context.Context) {
		if err := watch.Run(ctx); err != nil {
			guard.Detach(err)
		}
	})
	return d
}

// mark records which directory is at the path, so that a later unmount or replacement is noticed.
func (d *disk) mark() (err error) {
	if d.marker, err = vfs.NewMarker(d.fs, datadir.MetaPath(d.path)); err == nil && d.guard != nil {
		d.guard.Require(d.marker)
	}
	return err
}

// open opens the directory's storage, without its logs.
func (d *disk) open(metadataOnly bool) (err error) {
	m := d.m
	o := m.o.Storage
	o.FS, o.Path, o.ID, o.Set, o.Clean, o.Reserve, o.MetadataOnly = d.fs, d.path, d.id, m.set, d.clean, d.reserve, metadataOnly
	o.OnFlush, o.OnFail = m.o.Replicas.NewOnFlush(), d.logFailed
	if d.guard != nil {
		o.Failure, o.Blocked = d.guard.Err, d.watch.Blocked
	}
	d.probing = make(chan struct{}, 1)
	if d.logs, err = storage.OpenDirectory(o); err != nil {
		return err
	}
	d.space = newSpace(d.fs, d.path, m.node, m.o.Logger)
	d.space.reserve, d.space.setSpace, d.space.reclaim = d.reserve, d.logs.SetSpace, d.logs.Reclaim
	d.space.noLogs = func() bool { return (metadataOnly || m.set.Several()) && !d.hasLogs() }
	d.space.imported = d.logs.KeepsOriginals
	d.space.paused = d.logs.RetentionPaused
	d.space.limitCopies = func(total, free, reserve int64) {
		d.logs.SetCapacity(uint64(total))
		d.logs.LimitCopies(free, reserve, m.o.NoCopyRoom(reserve))
	}
	d.space.mirrorReserve = func() int64 { return m.o.Config().MirrorDiskReserve }
	return nil
}

// hasLogs also works during the recovery, which has not opened the logs yet.
func (d *disk) hasLogs() bool {
	if d.recovered.Load() {
		return len(d.logs.Logs()) > 0
	}
	return datadir.CountPartitions(d.fs, d.path) > 0
}

func (d *disk) startWatching() {
	d.watching.start(d.space.run)
	d.watching.start(d.runProbes)
}

func (d *disk) startServing() {
	d.recovered.Store(true)
	d.serving.start(func(ctx context.Context) { _ = d.logs.Run(ctx) }) // it returns no error
	if d.guard != nil {
		d.serving.start(d.runExtent)
	}
}

// logFailed handles a log that a disk error has fenced. If the whole disk has failed, the directory goes offline
// first, so that the replica is not copied to another one. A node with one directory continues until all logs have
// failed and none can be copied again.
func (d *disk) logFailed(l *storage.Log, err error) {
	d.probe(true)
	d.m.o.Replicas.OnFail(l, err)
	if d.m.set.Several() {
		return
	}
	for _, other := range d.logs.Logs() {
		if other.Err() == nil || other.Replicated() {
			return
		}
	}
	d.m.o.Fail(fmt.Errorf("every log in %s has failed; the last error was: %w", d.path, err))
}

// runProbes finds a failure of a disk that no log writes to.
func (d *disk) runProbes(ctx context.Context) {
	ticker := time.NewTicker(CheckInterval)
	defer ticker.Stop()
	for checks := 1; ; checks++ {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			d.probe(checks%writeProbeChecks == 0)
		}
	}
}

// probe checks a directory in service. The node's only directory outlasts disk errors, because its readable logs are
// still of use. It must not outlast an unmount, a deletion or a replacement.
func (d *disk) probe(write bool) {
	switch gone := d.marker.Check(d.fs); {
	case gone != nil && d.guard != nil:
		d.guard.Detach(gone)
	case gone != nil:
		d.m.o.Fail(fmt.Errorf("%w; put the original directory back before you start the node", gone))
	case d.m.set.Several():
		d.check(write)
	}
}

// check takes the directory out of service if it is no longer there, or, with write, cannot store a file.
func (d *disk) check(write bool) {
	err := d.checkIdentity()
	if err == nil && write {
		err = d.writeProbe()
	}
	switch {
	case err == nil, vfs.OutOfSpace(err), errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE), errors.Is(err, syscall.ENOMEM):
	case d.guard != nil:
		d.guard.Detach(err)
	default:
		d.m.o.Fail(fmt.Errorf("the metadata directory %s has failed: %w", d.path, err))
	}
}

func (d *disk) checkIdentity() error {
	meta, err := d.loadMeta()
	if err == nil && meta.DirectoryID != d.id {
		return fmt.Errorf("another directory (directory.id %s) is now at this path", metadata.FormatID(meta.DirectoryID))
	}
	return err
}

// loadMeta reads meta.properties. It has its own deadline, because vfs.Watch does not watch reads.
func (d *disk) loadMeta() (*datadir.Meta, error) {
	if d.guard != nil {
		late := time.AfterFunc(2*d.m.timeout, func() { d.guard.Detach(fmt.Errorf("%w: read of %s", vfs.ErrHung, datadir.MetaPath(d.path))) })
		defer late.Stop()
	}
	return datadir.LoadMeta(d.fs, d.path)
}

func (d *disk) writeProbe() error {
	d.probing <- struct{}{}
	defer func() { <-d.probing }()
	return d.writeProbeIn(d.path)
}

// checkWritable returns an error unless the directory accepts a file, or could be created.
func (d *disk) checkWritable() error {
	for path := datadir.Absolute(d.path); ; path = filepath.Dir(path) {
		err := d.writeProbeIn(path)
		if !errors.Is(err, fs.ErrNotExist) || path == filepath.Dir(path) {
			return err
		}
	}
}

func (d *disk) writeProbeIn(dir string) error {
	name := filepath.Join(dir, probeName)
	f, err := d.fs.Create(name)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt([]byte("ok\n"), 0); err == nil {
		err = f.Datasync()
	}
	return errors.Join(err, f.Close(), d.fs.Remove(name))
}

// noteEpoch records the broker epoch in a secondary directory. Without it, the next start takes the directory for an
// older copy, and its replicas leave their ISRs.
func (d *disk) noteEpoch(epoch int64) {
	err := d.reserve.Room(func() error { return datadir.SaveRegistration(d.fs, d.path, datadir.Registration{Epoch: epoch}) })
	if err != nil && d.guard.Err() == nil {
		d.m.o.Logger.Warn("cannot record broker registration", "data_dir", d.path, "error", err)
	}
}

// close flushes and closes the logs. It returns nil for a directory that has failed.
func (d *disk) close(ctx context.Context) error {
	d.watching.stop()
	d.serving.stop()
	if d.logs.Err() == nil {
		if err := d.logs.Close(ctx); err == nil || d.logs.Err() == nil {
			return err
		}
	}
	d.logs.Abandon()
	return nil
}

// release unlocks a secondary directory, and closes all its files.
func (d *disk) release() {
	if d.guard == nil {
		return
	}
	if d.lock != nil {
		_ = d.lock.Close() // Detach closes it if the disk has failed
	}
	d.guard.Detach(errors.New("it was closed"))
	d.stalls.stop()
}
