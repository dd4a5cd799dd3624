package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// recovery opens one log. Below the recovery point, it relies on the data, the indexes, the leader epochs and
// the producer snapshots being durable. It reads and verifies the data above, batch by batch, and keeps it as
// far as it is intact and in order.
//
// A defect below the flushed offset is corruption. The first defect above that offset is normally treated as a
// torn write, and the log ends there. Intact batches after it prove nothing, because unflushed writes reach
// the disk in any order. This holds even without a reboot: an unmount, a detached device or a volume snapshot
// loses the page cache too. They count as evidence of corruption only if strict is set: the recovery points
// are lost, the log was already marked as corrupt, or findStart has found that it is a restored or moved copy.
type recovery struct {
	log       *Log
	entry     checkpointEntry
	known     bool // entry belongs to this log
	older     bool // the log has saved leader epochs but no entry, so it may be a restored copy; see findStart
	strict    bool
	sameBoot  bool  // the page cache may hold earlier writes to the log that never reached the disk
	flushed   int64 // all records below it were flushed
	replayErr error // why the WAL could not be replayed into the segments, or nil

	files     []segmentFiles // oldest first
	deleted   []string       // files of deleted segments
	others    string         // the name of a directory entry that is not one of the log's own files, or empty
	snapshots []int64
	above     []int64 // the snapshots that finish removes, because they may reflect lost batches
	hasEpochs bool
	marked    bool // the directory has the file incompleteName
	dropped   bool // dropBelow has been called
	how       string
	scanned   int64
	state     *producers.State
	epochs    []Epoch
	leading   corruptEpochs
	aborts    recoveredAborts
}

// segmentFiles are the sizes of a segment's files.
type segmentFiles struct {
	base, size, index, timeIndex int64
}

// run opens the log. It reports false if the directory is not a log; such a directory is ignored, removed or
// set aside (see list and identify). After an error, only the records that recovery has reached can be read.
func (r *recovery) run(clean bool) (bool, error) {
	l := r.log
	l.id.TopicID = r.entry.id.TopicID // provisional; identify replaces it with the id in partition.metadata
	l.beginAt(r.entry.start)
	if there, err := r.open(clean); !there || err != nil {
		if err != nil {
			l.recovered.unopened = r.line(err)
		}
		return there, err
	}
	if err := r.openAborted(); err != nil {
		return true, err
	}
	if r.how == recoveredScanned {
		_ = l.active().release() // frees leftover preallocated space; after an error, the next roll or shutdown retries
		if err := l.checkpoint(); vfs.OutOfSpace(err) {
			l.dir.checkpoints.enqueue(l) // retried when there is space
		} else if err != nil {
			return true, err
		}
	}
	if err := l.dropBelowStart(l.Start(), deletedByStart); !vfs.OutOfSpace(err) {
		return true, err
	}
	return true, nil // the disk is full; retention drops the segments below the start later
}

// open lists and identifies the log's files, and then opens or scans them.
func (r *recovery) open(clean bool) (there bool, err error) {
	if there, err := r.list(); !there || err != nil {
		return there, err
	}
	r.removeDeleted(clean)
	if there, err := r.identify(); !there || err != nil {
		return there, err
	}
	r.known = r.known && !r.startWasInferred()
	if !r.known { // discard an entry with another topic id, or none: it may describe an earlier log
		r.entry = checkpointEntry{}
		r.log.beginAt(0)
	}
	if r.entry.remote > 0 {
		r.log.offsets.tieredStart.Store(r.entry.logStart())
	}
	if r.entry.cleaned {
		r.log.cleaning.point.CompareAndSwap(-1, 0) // in case cleaner-offset-checkpoint was lost
	}
	if r.replayErr != nil {
		return true, fmt.Errorf("replay the write-ahead log: %w", r.replayErr)
	}
	r.flushed = max(r.flushed, r.log.dir.flushed.found(r.log))
	if r.marked {
		if err := checkComplete(r.log.dir.fs, r.log.dirPath()); err != nil {
			return true, err
		}
	}
	if clean && r.known && r.matches() {
		r.how = recoveredClean
		return true, r.openClean()
	}
	r.how = recoveredScanned
	return true, r.scan()
}

// line returns the recovery point entry for a log that could not be opened, marked as failed or corrupt. It
// keeps the offsets of the existing entry, because the files may be only temporarily inaccessible, and the next
// start must expect the same data. A log without an entry gets one that trusts none of its data.
func (r *recovery) line(err error) *checkpointEntry {
	e := r.entry
	if !r.known {
		first := r.log.offsets.start.Load()
		if len(r.files) > 0 {
			first = r.files[0].base
		}
		e = untrustedEntry(r.log.id, r.log.offsets.start.Load(), first)
		if !errors.Is(err, ErrCorrupt) {
			e.id.TopicID = [16]byte{} // the ID is unverified, so the next startup must read it from partition.metadata
		}
		if r.infersGaps() {
			r.log.cleaning.point.CompareAndSwap(-1, 0) // the log may have offset gaps, which the next start would mistake for corruption
		}
	}
	e.corrupt = r.strict || errors.Is(err, ErrCorrupt)
	e.failed = !e.corrupt
	return &e
}

// untrustedEntry makes recovery read a log from the segment at the offset first.
func untrustedEntry(id LogID, start, first int64) checkpointEntry {
	return checkpointEntry{id: id, start: start, point: point{offset: first, base: first}, producers: first, max: -1, maxAt: -1}
}

// removeDeleted removes the files of deleted segments. Freeing large files is slow, so a log that needs no scan
// does that in the background. Any other log removes them first, because its recovery writes, and the disk may
// be full.
func (r *recovery) removeDeleted(clean bool) {
	whole := clean && r.known && r.matches()
	for _, name := range r.deleted {
		if whole {
			r.log.dir.remover.add(0, false, r.log.file(name))
		} else {
			r.remove(name)
		}
	}
}

// list reads the log's directory, completes interrupted segment swaps, and removes temporary files and
// orphaned indexes. It changes nothing and reports false if the directory has foreign entries but no
// partition.metadata, unless r.known or r.strict is set.
func (r *recovery) list() (there bool, err error) {
	infos, err := r.ownFiles()
	if err != nil {
		return true, err
	}
	identified := slices.ContainsFunc(infos, func(info vfs.FileInfo) bool { return info.Name == partitionName })
	if r.others != "" && !identified && !r.known && !r.strict {
		return false, r.leave()
	}
	if finished, err := r.finishReplacements(infos); err != nil {
		return true, err
	} else if finished {
		if infos, err = r.ownFiles(); err != nil {
			return true, err
		}
	}
	sizes := map[string]int64{}
	for _, info := range infos {
		name := info.Name
		if strings.HasSuffix(name, deletedSuffix) {
			r.deleted = append(r.deleted, name)
			continue
		}
		if strings.HasSuffix(name, tmpSuffix) {
			r.remove(name)
			continue
		}
		sizes[name] = info.Size
		if base, ok := parseOffsetName(name, logSuffix); ok {
			r.files = append(r.files, segmentFiles{base: base, size: info.Size})
		}
		if at, ok := parseOffsetName(name, snapshotSuffix); ok {
			r.snapshots = append(r.snapshots, at)
		}
		if base, ok := parseOffsetName(name, txnIndexSuffix); ok {
			r.aborts.files = append(r.aborts.files, base)
		}
		if epoch, ok := parseOffsetName(name, stampSuffix); ok {
			r.log.stamp.Store(max(r.log.Stamp(), int32(epoch)))
		}
		r.aborts.described = r.aborts.described || name == txnCheckpointName
		r.marked = r.marked || name == incompleteName
		r.hasEpochs = r.hasEpochs || name == epochsName
	}
	slices.SortFunc(r.files, func(a, b segmentFiles) int { return cmp.Compare(a.base, b.base) })
	for i := range r.files {
		f := &r.files[i]
		f.index = sizes[offsetName(f.base, indexSuffix)]
		f.timeIndex = sizes[offsetName(f.base, timeIndexSuffix)]
		delete(sizes, offsetName(f.base, indexSuffix))
		delete(sizes, offsetName(f.base, timeIndexSuffix))
	}
	for name := range sizes { // remove the index files whose segment file is missing
		if strings.HasSuffix(name, indexSuffix) || strings.HasSuffix(name, timeIndexSuffix) {
			r.remove(name)
		}
	}
	return true, nil
}

// ownFiles returns the log's own files. If the directory has other entries, it stores the name of one in
// r.others.
func (r *recovery) ownFiles() ([]vfs.FileInfo, error) {
	infos, err := r.log.dir.fs.ReadDir(r.log.dirPath())
	return slices.DeleteFunc(infos, func(info vfs.FileInfo) bool {
		other := foreignToLog(info)
		if other {
			r.others = info.Name
		}
		return other
	}), err
}

// foreignToLog reports whether no log would create a directory entry.
func foreignToLog(info vfs.FileInfo) bool { return info.IsDir || !ownName(info.Name) }

// leave logs that a directory is ignored because it is named like a log, but is not one.
func (r *recovery) leave() error {
	r.log.dir.logger.Warn("ignoring directory that is named like a log but is not one", "directory", r.log.dirPath(), "contents", r.others)
	return nil
}

// removeCreated removes what a crash has left of a log that was being created.
func (r *recovery) removeCreated() error {
	infos, err := r.ownFiles()
	if err != nil {
		return err
	}
	for _, info := range infos {
		r.remove(info.Name)
	}
	return r.log.dir.fs.Remove(r.log.dirPath())
}

// remove unlinks one of the log's files.
func (r *recovery) remove(name string) {
	if err := r.log.dir.fs.Remove(r.log.file(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.log.dir.logger.Warn("cannot remove obsolete file during recovery", "file", r.log.file(name), "error", err)
	}
}

// identify determines the topic id, and reports whether the directory holds a log. A log that was created just
// before a crash and never flushed may have lost its partition.metadata. If its creation was acknowledged, the
// recovery points have the id, and identify restores the file. Otherwise the log is treated as never created.
// In strict mode, a log with segments fails instead, because its entry may have been lost.
func (r *recovery) identify() (bool, error) {
	l := r.log
	p, err := vfs.ReadFile(l.dir.fs, l.file(partitionName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return true, err
	}
	if err == nil {
		l.id.TopicID, err = decodePartitionMetadata(p)
	}
	if err == nil && corruptCopy(l.id.TopicID, r.entry.id.TopicID) {
		err = fmt.Errorf("%w: %s: wrong topic id", ErrCorrupt, partitionName)
	}
	if err == nil {
		r.known = r.known && r.entry.id.TopicID == l.id.TopicID
		return true, nil
	}
	r.known = r.known && r.entry.id.Known()
	switch {
	case !r.known && len(r.files) == 0 && r.others == "" && !r.partlyMoved():
		return false, r.removeCreated()
	case !r.known && r.strict && len(r.files) > 0:
		return true, fmt.Errorf("cannot determine the log's topic: %w; write its topic id to %s, or restore that file from a backup", err, l.file(partitionName))
	case !r.known && r.others != "":
		return false, r.leave()
	case !r.known && r.partlyMoved():
		l.dir.logger.Warn("ignoring log without partition.metadata", "directory", l.dirPath(), "error", err,
			"advice", "if you are moving it from another data directory, stop the node and move its remaining files")
		return false, nil
	case !r.known: // probably never flushed, but keep the segments for a while in case an operator needs them
		l.dir.logger.Warn("moving aside log without partition.metadata", "log", l.id.String(), "error", err)
		path := filepath.Join(l.dir.path, removedName(l.id, strayDirSuffix))
		l.dir.remover.add(l.dir.strayDelay, true, path)
		return false, l.dir.fs.Rename(l.dirPath(), path)
	}
	l.id.TopicID = r.entry.id.TopicID
	l.dir.logger.Info("partition.metadata is unflushed or corrupt; restoring it from the recovery points", "log", l.id.String(), "error", err)
	return true, l.dir.replaceFile(l.file(partitionName), encodePartitionMetadata(l.id.TopicID))
}

// matches reports whether the log's entry is healthy and agrees with the segment files: they cover the log
// start, and the last one ends exactly at the recovery point.
func (r *recovery) matches() bool {
	if r.entry.failed || r.entry.corrupt || r.entry.start > r.entry.point.offset {
		return false
	}
	if len(r.files) == 0 {
		return r.entry.point.pos == 0 && r.entry.start == r.entry.point.offset
	}
	last := r.files[len(r.files)-1]
	return r.files[0].base <= r.entry.start && last.base == r.entry.point.base && last.size == r.entry.point.pos
}

// openClean opens the log from its recovery point entry, without verifying its data. It reads batches only to
// rebuild leader epochs or producer state that no file provides.
func (r *recovery) openClean() error {
	l, e := r.log, r.entry
	if len(r.files) == 0 {
		l.beginAt(e.point.offset)
	} else {
		all := make([]*logSegment, len(r.files))
		for i, f := range r.files {
			all[i] = r.durableSegment(f, e.point.offset)
			if i+1 < len(r.files) {
				all[i].end = r.files[i+1].base
			}
		}
		active := all[len(all)-1]
		active.index.limitToDurable(e.nOffset, e.nTime)
		active.index.maxKnown = true
		if e.max >= 0 && e.maxAt >= active.base {
			active.index.maxTime = segment.TimeEntry{Timestamp: e.max, Rel: int32(e.maxAt - active.base)}
		}
		l.setSegments(all)
	}
	l.offsets.start.Store(e.start)
	l.mu.checkpoint.snapshots = r.snapshots
	l.mu.checkpoint.noProducers = e.producers
	if e.snapshot {
		l.mu.checkpoint.noProducers = (*l.segments.Load())[0].base
	}
	if err := r.loadEpochs(e.point.offset); err != nil {
		return err
	}
	r.opened(e.point)
	if e.snapshot || e.producers < e.point.offset {
		state, err := l.producersAt(e.point.offset)
		l.setProducersLocked(state)
		return err
	}
	return nil
}

// durableSegment returns a segment that ends at the offset end, and whose files are assumed to be complete and
// durable.
func (r *recovery) durableSegment(f segmentFiles, end int64) *logSegment {
	s := newSegment(r.log, f.base)
	s.size, s.end, s.synced = f.size, end, f.size
	nOffset, nTime := int(f.index/segment.OffsetEntrySize), int(f.timeIndex/segment.TimeEntrySize)
	s.index = index{
		maxTime: segment.TimeEntry{Timestamp: record.NoTimestamp}, lastTime: record.NoTimestamp,
		nOffset: nOffset, nTime: nTime, nOffsetSynced: nOffset, nTimeSynced: nTime, nOffsetDurable: nOffset, nTimeDurable: nTime,
	}
	return s
}

// opened initializes the log's state from its segments. The point given as to becomes the log end, the flushed
// offset and the recovery point.
func (r *recovery) opened(to point) {
	l := r.log
	var size int64
	for _, s := range *l.segments.Load() {
		size += s.size
	}
	l.size.Store(size)
	l.offsets.end.Store(to.offset)
	l.offsets.flushed.Store(to.offset)
	l.offsets.watermark.Store(l.offsets.start.Load())
	l.mu.flush.durable = to
	l.mu.checkpoint.recovery = to
	l.mu.checkpoint.abortEnd = max(r.entry.abortEnd, r.aborts.end)
	l.offsets.abortEnd.Store(l.mu.checkpoint.abortEnd)
	l.offsets.durableStart.Store(l.offsets.start.Load())
	l.mu.flush.newLog, l.mu.flush.filesMade = true, 1 // the directory entries may be unsynced; the first flush syncs them
	epochs := trimEpochs(r.epochs, l.Start())
	l.epochs.Store(&epochs)
}

// loadEpochs reads the leader epochs of the records below offset. If their file is missing or corrupt, it
// rebuilds them from the data.
func (r *recovery) loadEpochs(offset int64) error {
	l := r.log
	if r.hasEpochs {
		all, err := r.savedEpochs()
		if err == nil {
			r.epochs = cutEpochs(all, offset)
			if len(all) > 0 {
				l.mu.checkpoint.savedEpoch = all[len(all)-1].Epoch
			}
			l.mu.checkpoint.epochsCut = len(all) != len(r.epochs)
			return nil
		}
		l.dir.logger.Warn("leader-epoch-checkpoint is corrupt; rebuilding it", "log", l.id.String(), "error", err)
	}
	l.mu.checkpoint.epochsCut = true
	var rebuilt epochRebuild
	for _, s := range *l.segments.Load() {
		if err := s.walk(s.base, offset, func(b *segment.Batch, _ *segment.Scanner) error {
			rebuilt.add(Epoch{Epoch: b.Header.LeaderEpoch(), Start: b.Header.BaseOffset()})
			return nil
		}); err != nil {
			return err
		}
	}
	r.epochs = rebuilt.epochs
	return nil
}

// savedEpochs reads leader-epoch-checkpoint.
func (r *recovery) savedEpochs() ([]Epoch, error) {
	if !r.hasEpochs {
		return nil, nil
	}
	p, err := vfs.ReadFile(r.log.dir.fs, r.log.file(epochsName))
	if err != nil {
		return nil, err
	}
	all, err := decodeEpochs(p)
	if e := &r.entry; err == nil && e.epochs != 0 && e.epochs != sumEpochs(all, e.logStart(), e.point.offset) {
		return nil, fmt.Errorf("%w: leader epochs: checksum mismatch", ErrCorrupt)
	}
	return all, err
}

func (r *recovery) noteEpoch(b record.Batch) {
	e := Epoch{Epoch: b.LeaderEpoch(), Start: b.BaseOffset()}
	if len(r.epochs) == 0 {
		e = r.leading.adjust(e)
	}
	if e.Epoch >= 0 && (len(r.epochs) == 0 || e.Epoch > r.epochs[len(r.epochs)-1].Epoch) {
		r.epochs = addEpoch(r.epochs, e.Epoch, e.Start)
	}
}
