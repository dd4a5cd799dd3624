package logdirs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// A secondary disk can return as an older copy of itself, such as a snapshot of its volume. The controller cannot
// detect that: the node has not restarted, or its metadata directory shows a clean shutdown. An outdated log would then
// lead and truncate the other replicas. So the disk gets a rising sequence number, and the metadata directory then
// records that number and the ends of the disk's logs. The current disk never has a lower number, unless it has failed.
// The disk also stores the last number that the metadata directory has recorded, which reveals an older copy of that one.

// extentInterval is how often the extent of a disk is saved while its logs change. After a crash, a copy that is more
// recent than the last save passes for the current disk.
const extentInterval = 10 * time.Second

// extent is the state of a secondary directory's datadir.Extent. It is used during the recovery, by one goroutine
// while the directory serves, and after it is closed.
type extent struct {
	stamped int64            // the sequence number on the disk
	issued  int64            // the highest one that any copy of the disk may have
	peer    int64            // the last one that the metadata directory has recorded
	saved   []datadir.LogEnd // the ends in the last save, without sequence numbers
	warned  bool
	// owed has the earlier entries of the logs that the recovery found missing or unusable. They still apply to the next
	// copy of the disk, which may be just as outdated.
	owed []owedEnd
}

type owedEnd struct {
	datadir.LogEnd
	log *storage.Log // nil if it is missing
}

func moveID(e datadir.LogEnd) storage.MoveID {
	return storage.MoveID{TopicID: e.TopicID, Partition: e.Partition}
}

func byLog(ends []datadir.LogEnd) map[storage.MoveID]datadir.LogEnd {
	found := make(map[storage.MoveID]datadir.LogEnd, len(ends))
	for _, e := range ends {
		found[moveID(e)] = e
	}
	return found
}

// loadExtents reads the extents in the metadata directory and on the disk. It rejects a metadata directory that is an
// older copy: its logs would lead without their last records, and its metadata may disown the disk's current logs.
func (d *disk) loadExtents() (recorded, own datadir.Extent, err error) {
	p := d.m.primary
	if recorded, err = datadir.LoadExtent(p.fs, p.path, d.id); err == nil {
		own, err = datadir.LoadExtent(d.fs, d.path, d.id)
	}
	if err == nil && recorded.Sequence > 0 && recorded.Sequence < own.Peer {
		err = d.olderMetadata(p.path)
	}
	return recorded, own, err
}

// checkMetadataAge rejects an older copy of the metadata directory before any directory gets a new sequence number. An idle
// disk does not reveal the copy, and its new number would make the current metadata directory look older too.
func (m *Manager) checkMetadataAge() error {
	for _, path := range m.o.Layout.Secondaries() {
		d := newSecondary(m, path)
		d.id = m.o.Layout.Found[path].DirectoryID
		_, _, err := d.loadExtents()
		d.release()
		if errors.Is(err, errOlderMetadata) { // the directory's slot reports other errors
			return err
		}
	}
	return nil
}

// checkRemembered rejects a copy of the metadata directory from before this directory was added. Only the list of members
// distinguishes that from a corrupt or deleted extent, so the caller must not have added the directory to it.
func (d *disk) checkRemembered(owner metadata.ID) error {
	if owner != d.m.primary.id || indexOf(d.m.members.all(), d.id) >= 0 {
		return nil
	}
	recorded, own, err := d.loadExtents() // an abandoned directory keeps its extent
	if err == nil && recorded.Sequence == 0 && own.Peer > 0 {
		err = d.olderMetadata(d.path)
	}
	return err
}

// olderMetadata returns the error for an older metadata directory. Deleting the extent in a directory overrides it.
func (d *disk) olderMetadata(override string) error {
	return fmt.Errorf("%w: %s was in use later than %s; mount the current disk, restore all directories from one backup, or replace "+
		"the metadata disk. To use this copy and lose its later records and, on a single node, later topics and moved partitions, delete %s",
		errOlderMetadata, d.path, d.m.primary.path, datadir.ExtentPath(override, d.id))
}

// checkWhole rejects a directory that had records, but lacks a file that shows their extent, such as an unfinished copy of its
// files. That copy has the current sequence number, so only the recovery points reveal missing segments and deleted records. After
// a crash, only the flushed offsets reveal a missing write-ahead log.
func (d *disk) checkWhole(recorded datadir.Extent) error {
	if len(recorded.Ends) == 0 {
		return nil
	}
	needed := []string{storage.RecoveryPointPath(d.path)}
	if !recorded.Closed {
		needed = append(needed, storage.FlushedOffsetsPath(d.path))
	}
	for _, path := range needed {
		found, err := vfs.Exists(d.fs, path)
		if err != nil {
			return err
		}
		if !found {
			return fmt.Errorf("%s is missing, so the directory may be an unfinished copy; finish the copy while the node is stopped. If that file "+
				"is lost, create it empty; the logs may then lack records or contain deleted ones", path)
		}
	}
	return nil
}

// checkExtent marks the recovered logs that lack records or have discarded ones as incomplete, and gives the disk
// a new sequence number.
func (d *disk) checkExtent(recorded, own datadir.Extent) error {
	x := &d.extent
	x.stamped, x.issued, x.peer = own.Sequence, max(own.Sequence, recorded.Sequence), recorded.Sequence
	ends, accepted := byLog(recorded.Ends), byLog(own.Ends)
	if own.Sequence < recorded.Peer { // the logs have served since those losses were accepted
		clear(accepted)
	}
	for _, l := range d.logs.Logs() {
		id := l.ID().MoveID()
		want, listed := ends[id]
		delete(ends, id)
		if !listed {
			want = datadir.LogEnd{TopicID: id.TopicID, Partition: id.Partition, Epoch: -1, Sequence: required(recorded), Exact: recorded.Closed}
		}
		want.Peer = cmp.Or(want.Peer, recorded.Peer) // an older copy gets later numbers, which the current disk cannot have
		var err error
		switch older := own.Sequence > 0 && own.Sequence < want.Sequence; {
		case !older:
		case l.Err() != nil:
			// Its end is unknown, and a repair must not make it pass as complete. A failed disk has only missed its last number.
			if own.Sequence < want.Peer {
				err = markOlder(l, want)
			}
		case want.Exact && reaches(l, want):
			err = d.restoreStart(l, want.Start)
			// A failed disk may have unflushed records beyond the recorded end, but those of an older copy were truncated.
			if err == nil && l.End() > want.Offset && own.Sequence < want.Peer {
				err = markLonger(l, want)
			}
		case !want.Exact || accepted[id].Offset < want.Offset:
			err = markOlder(l, want)
		}
		if err != nil {
			return err
		}
		if l.Err() != nil {
			x.owed = append(x.owed, owedEnd{want, l})
		}
	}
	for _, want := range recorded.Ends {
		if _, missing := ends[moveID(want)]; missing {
			want.Peer = cmp.Or(want.Peer, recorded.Peer)
			x.owed = append(x.owed, owedEnd{want, nil})
		}
	}
	d.saveExtent(d.logEnds((*storage.Log).Flushed), false)
	return nil
}

// required returns the sequence number below which a disk is judged by its logs. That includes a failed disk that has
// missed its last number.
func required(recorded datadir.Extent) int64 {
	if recorded.Closed {
		return recorded.Sequence
	}
	return recorded.Peer
}

// reaches reports whether a log has the last record of an end. A copy from before a truncation or an accepted loss
// may have another record at that offset.
func reaches(l *storage.Log, want datadir.LogEnd) bool {
	epoch := l.EpochAt(want.Offset - 1)
	return l.End() >= want.Offset && (epoch == want.Epoch || epoch < 0 || want.Epoch < 0)
}

// restoreStart repeats the deletions that a log has missed, although it has all later records.
func (d *disk) restoreStart(l *storage.Log, start int64) error {
	if start <= l.LocalStart() {
		return nil
	}
	d.m.o.Logger.Warn("disk returned with records that were deleted; deleting them again", "log", l.String(), "data_dir", d.path,
		"from", l.LocalStart(), "log_start_offset", start)
	return l.TrimBefore(start)
}

// markLonger takes a log offline that has discarded records, such as those of an undone failover. It does not truncate
// the log, because the operator may have mounted the copy to get them back.
func markLonger(l *storage.Log, want datadir.LogEnd) error {
	return l.MarkIncomplete(fmt.Sprintf("its disk is an older copy with offsets %d to %d, which were removed from it since; "+
		"repair-log would keep them", want.Offset, l.End()-1), storage.MissingTail{})
}

func markOlder(l *storage.Log, want datadir.LogEnd) error {
	reason := fmt.Sprintf("its disk is an older copy, and may lack the offsets from %d on", l.End())
	lost := storage.MissingTail{End: want.Offset, Open: !want.Exact}
	switch {
	case l.Err() != nil:
		reason = "its disk is an older copy, and may lack later records in addition to the unreadable ones"
	case want.Exact && l.End() >= want.Offset:
		reason = fmt.Sprintf("its disk is an older copy with a different record at offset %d, so it lacks records that were written later", want.Offset-1)
		lost.Open = true
	case want.Exact:
		reason = fmt.Sprintf("its disk returned without offsets %d to %d, so it is probably an older copy", l.End(), want.Offset-1)
	}
	return l.MarkIncomplete(reason, lost)
}

// runExtent saves the extent whenever the logs have changed, until ctx ends.
func (d *disk) runExtent(ctx context.Context) {
	ticker := time.NewTicker(extentInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		d.recordStrays()
		if ends := d.logEnds((*storage.Log).Flushed); !slices.Equal(ends, d.extent.saved) {
			d.saveExtent(ends, false)
		}
	}
}

// closeExtent saves the final ends of a directory that has failed or was closed.
func (d *disk) closeExtent() { d.saveExtent(d.logEnds((*storage.Log).DurableEnd), true) }

// logEnds returns the ends of the logs that have records. It forgets the owed entries of logs that were replaced.
func (d *disk) logEnds(end func(*storage.Log) int64) (ends []datadir.LogEnd) {
	x := &d.extent
	unusable := make(map[*storage.Log]bool, len(x.owed))
	for _, o := range x.owed {
		unusable[o.log] = true
	}
	serving := map[storage.MoveID]bool{}
	for _, l := range d.logs.Logs() {
		if id := l.ID().MoveID(); !unusable[l] {
			serving[id] = true
			if offset := end(l); offset > 0 {
				ends = append(ends, datadir.LogEnd{
					TopicID: id.TopicID, Partition: id.Partition, Start: min(l.Start(), l.DurableStart(), offset), Offset: offset, Epoch: l.EpochAt(offset - 1),
				})
			}
		}
	}
	x.owed = slices.DeleteFunc(x.owed, func(o owedEnd) bool { return serving[moveID(o.LogEnd)] || !d.mayHold(o.LogEnd) })
	return ends
}

// mayHold reports whether a replica may still get its log from this directory.
func (d *disk) mayHold(e datadir.LogEnd) bool {
	if d.m.epoch.Load() == 0 { // the image may be outdated
		return true
	}
	p := d.m.o.Image().Partition(e.TopicID, e.Partition)
	if p == nil {
		return false
	}
	dir, here := p.Directory(d.m.node)
	return here && (dir == d.id || metadata.ReservedID(dir))
}

// saveExtent writes the next sequence number to the disk, then the extent to the metadata directory, and then confirms that
// on the disk. Without the confirmation, a copy of the metadata directory from before the last save would pass as current.
func (d *disk) saveExtent(ends []datadir.LogEnd, closed bool) {
	if d.unowned.Load() { // if the cluster rejects this metadata directory, the earlier one must not look like an older copy
		return
	}
	x := &d.extent
	x.issued++
	stamp := func() error {
		return datadir.SaveExtent(d.fs, d.path, d.id, datadir.Extent{Sequence: x.issued, Peer: x.peer})
	}
	err := d.reserve.Room(stamp)
	if err == nil {
		x.stamped, x.saved = x.issued, ends
	}
	e := datadir.Extent{Sequence: x.issued, Peer: x.stamped, Closed: closed}
	for _, end := range ends {
		end.Sequence, end.Exact = required(e), closed
		e.Ends = append(e.Ends, end)
	}
	for _, o := range x.owed {
		e.Ends = append(e.Ends, o.LogEnd)
	}
	d.m.contents.Store(d.id, contents{e.Ends, d.m.lastContents(d.id).strays})
	if err = d.recordExtent(e); err == nil {
		x.peer = e.Sequence
		if x.stamped != x.issued || d.reserve.Room(stamp) != nil {
			x.saved = nil // the next interval retries, unless the disk has failed
		}
	} else {
		x.saved = nil
		if !x.warned {
			d.m.o.Logger.Warn("cannot record the state of data directory; an older copy of it may go unnoticed", "data_dir", d.path, "error", err)
		}
	}
	x.warned = err != nil
}

// recordExtent writes the extent to the metadata directory. It fails if another directory is at that path, because the
// confirmation would make the original look like an older copy.
func (d *disk) recordExtent(e datadir.Extent) error {
	p := d.m.primary
	if err := p.marker.Check(p.fs); err != nil {
		return err
	}
	if err := p.reserve.Room(func() error { return datadir.SaveExtent(p.fs, p.path, d.id, e) }); err != nil {
		return err
	}
	return p.marker.Check(p.fs)
}
