package logdirs

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// CheckInterval is how often the free space of the data directory is checked, and spaceLogInterval how often a lack of it is
	// logged.
	CheckInterval    = time.Second
	spaceLogInterval = time.Minute
)

// space watches the free space of the data directory. A full disk fences no log, because writes go on when there is
// space again. So these warnings are where an operator learns that producers are, or soon will be, refused.
type space struct {
	fs   vfs.FS
	path string
	log  *slog.Logger

	node     int32
	state    atomic.Pointer[error] // the lack of space; points to nil if there is enough
	full     atomic.Bool           // followers are refused, too
	noInodes atomic.Bool
	linked   atomic.Bool           // imported at the last check, so that err does not access the disk
	released bool                  // the reserve was released at the last check
	copyRoom atomic.Pointer[int64] // the free bytes that mirrored topics may use, negative beyond their limit; nil if unknown
	lacking  bool                  // there was too little at the last check
	loggedAt time.Time             // when that was last logged

	// Set before run.
	reserve  *datadir.Reserve
	noLogs   func() bool // the directory has no logs, and is not the node's only one
	imported func() bool // the directory keeps Kafka's original files
	paused   func() bool // see storage.Directory.RetentionPaused
	setSpace func(storage.Space, error)
	reclaim  func(free int64) // see storage.Directory.Reclaim
	// limitCopies calls storage.Directory.LimitCopies, and mirrorReserve returns mirror.disk.reserve.bytes. Both may be nil.
	limitCopies   func(total, free, reserve int64)
	mirrorReserve func() int64
}

func newSpace(fs vfs.FS, path string, node int32, log *slog.Logger) *space {
	d := &space{fs: fs, path: path, node: node, log: log, setSpace: func(storage.Space, error) {}, reclaim: func(int64) {}}
	d.noLogs = func() bool { return false }
	d.imported = func() bool { return false }
	d.paused = func() bool { return false }
	d.state.Store(new(error))
	return d
}

// run checks the free space regularly until ctx ends.
func (d *space) run(ctx context.Context) {
	t := time.NewTicker(CheckInterval)
	defer t.Stop()
	for {
		d.check()
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
	}
}

// Advice for the operator. It is right to delete topics, because file.delete.delay.ms does not apply while the disk is full.
const (
	whenFull    = "when it is full, produce requests are rejected; "
	relief      = "delete topics, lower retention.ms or retention.bytes, or add space"
	inodeRelief = "delete topics or other files, or enlarge the file system"
	// importRelief replaces the first two for a directory with Kafka's original files, which share their space with the logs.
	importRelief = "deleting imported records frees no space while Kafka's original files are kept; add space, or run " +
		"'chronik-server kafka finish', which rules out an undo, before you delete topics or lower retention"
	// emptyRelief replaces the others for a directory without logs.
	emptyRelief = "it has no partitions, so delete other files or add space"
	// pauseRelief follows relief while a restore has paused retention.
	pauseRelief = "; retention does not apply to restored topics yet, so raise it where old records are needed, " +
		"and then lower restore.retention.pause.ms"
)

// withPause extends advice to lower the retention.
func (d *space) withPause(advice string) string {
	if d.paused() {
		return advice + pauseRelief
	}
	return advice
}

// advice returns the remedy for a lack of space, given that for a directory with logs.
func (d *space) advice(withLogs string) string {
	if d.noLogs() {
		return emptyRelief
	}
	return withLogs
}

// unlessImported returns a remedy that deletes records, unless that would lose them without freeing their space.
func (d *space) unlessImported(remedy string) string {
	if d.linked.Load() {
		return importRelief
	}
	return remedy
}

// check compares the free space with 5 % of the disk, or with 5 GiB if that is less. Below that the heartbeats say so, and others lead the partitions that
// they can lead. What clients send for the rest is refused from the next check on, if the partition has several replicas. Below 1 %, or 512 MiB, followers are
// refused too. After a lack of space, there must be a fifth more than that, so that the state does not flap.
func (d *space) check() {
	d.linked.Store(d.imported())
	d.checkInodes()
	d.checkReserve()
	total, free, err := d.fs.Usage(d.path)
	if err != nil || total == 0 {
		return // not known; reads and writes report errors of the disk
	}
	d.checkCopies(int64(total), int64(free))
	least, forFollowers := storage.LowSpace(total), min(total/100, 512<<20)
	if free < least+least/2 { // copies of remote records are deleted before any client is affected
		d.reclaim(int64(2 * least))
	}
	if d.lacking {
		least += least / 5
	}
	if d.full.Load() {
		forFollowers += forFollowers / 5
	}
	d.full.Store(free < forFollowers)
	switch {
	case d.full.Load():
		d.setSpace(storage.SpaceForNone, d.refusal(free, total))
	case free < least && d.lacking:
		d.setSpace(storage.SpaceForFollowers, d.refusal(free, total))
	default:
		d.setSpace(storage.SpaceForAll, nil)
	}
	if free >= least {
		if d.lacking {
			d.log.Info("disk has enough free space again", "data_dir", d.path, "free", text.FormatBytes(int64(free)), "total", text.FormatBytes(int64(total)))
		}
		d.lacking, d.loggedAt = false, time.Time{}
		d.state.Store(new(error))
		return
	}
	remedy := d.unlessImported(d.withPause(relief))
	lack := fmt.Errorf("the disk of %s has %s free of %s; %s", d.path, text.FormatBytes(int64(free)), text.FormatBytes(int64(total)), whenFull+remedy)
	d.state.Store(&lack)
	d.lacking = true
	if time.Since(d.loggedAt) >= spaceLogInterval { // at once when the lack is new
		d.loggedAt = time.Now()
		d.log.Warn("disk is nearly full", "data_dir", d.path, "free", text.FormatBytes(int64(free)), "total", text.FormatBytes(int64(total)), "advice", d.advice(whenFull+remedy))
	}
}

// checkCopies makes mirrored topics stop before the lack of space affects other topics.
func (d *space) checkCopies(total, free int64) {
	if d.limitCopies == nil {
		return
	}
	reserve := d.mirrorReserve()
	if reserve < 0 {
		reserve = min(total/10, 10<<30)
	}
	// A disk that lacks space rejects the copies whatever their reserve is. A full one has released its own reserve, which counts as free.
	limit := max(reserve, int64(storage.LowSpace(uint64(total))))
	room := free - limit
	if d.reserve.Full() {
		room = -limit
	}
	d.copyRoom.Store(&room)
	d.limitCopies(total, free, reserve)
}

// checkInodes treats a disk that is running out of inodes as full.
func (d *space) checkInodes() {
	lacks := d.reserve.LacksInodes()
	if before := d.noInodes.Swap(lacks); lacks && !before {
		d.log.Error("disk is out of inodes", "data_dir", d.path, "advice", d.advice(d.unlessImported(inodeRelief)))
	}
	if lacks {
		d.reserve.ReportFull()
	}
}

// checkReserve logs that the disk has become full.
func (d *space) checkReserve() {
	before := d.released
	switch d.released = d.reserve.Full(); {
	case before || !d.released:
	case d.noLogs():
		d.log.Error("disk is full", "data_dir", d.path, "advice", emptyRelief)
	default:
		d.log.Error("disk is full; rejecting produce requests", "data_dir", d.path, "advice", d.unlessImported(d.withPause(relief)))
	}
}

// refusal is what clients and leaders are told whose records are refused.
func (d *space) refusal(free, total uint64) error {
	return fmt.Errorf("the disk of node %d is nearly full, with %s free of %s; writes are rejected until you delete topics or add space: %w",
		d.node, text.FormatBytes(int64(free)), text.FormatBytes(int64(total)), syscall.ENOSPC)
}

// storage returns the state that the heartbeats report.
func (d *space) storage() clusterv1.Storage {
	switch {
	case d.full.Load(), d.noInodes.Load(), d.reserve.Full(): // the last also for lack of a quota, which the free space does not show
		return clusterv1.Storage_STORAGE_FULL
	case *d.state.Load() != nil:
		return clusterv1.Storage_STORAGE_LOW
	}
	return clusterv1.Storage_STORAGE_OK
}

// err returns the lack of space; nil if there is enough.
func (d *space) err() error {
	if d.noInodes.Load() {
		return fmt.Errorf("the disk of %s is full: it is out of inodes, and produce requests are rejected; %s", d.path, d.unlessImported(inodeRelief))
	}
	if d.reserve.Full() {
		return fmt.Errorf("the disk of %s is full, and produce requests are rejected; %s", d.path, d.unlessImported(d.withPause(relief)))
	}
	return *d.state.Load()
}
