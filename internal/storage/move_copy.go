package storage

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"iter"
	"maps"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const (
	// moveChunk is the size of a read and a write of a move. After moveSyncBytes, the copy is synced, so that no
	// sync delays the flushes of other logs for long.
	moveChunk     = 256 << 10
	moveSyncBytes = 4 << 20
	// settledAge is how far a modification time must be from the clock to be sure to change with the next write, even on a file
	// system with coarse timestamps. It is in the future after the clock was set back.
	settledAge = 2 * time.Second
)

// ErrMoveSource means that a move cannot read a file of the original log, for example because of a bad sector.
var ErrMoveSource = errors.New("the log has an unreadable file")

// ErrCorruptCopy means that the destination of a move has corrupted a write.
var ErrCorruptCopy = errors.New("the destination returns other bytes than were written; check its disk, and cordon its directory")

// sourceError wraps a failed access to the original in ErrMoveSource, unless the process has only run out of resources, or
// retention or compaction may have removed the file.
func sourceError(err error) error {
	if errors.Is(err, fs.ErrNotExist) || tooManyFiles(err) || errors.Is(err, syscall.ENOMEM) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrMoveSource, err)
}

// partError is a failure to open or read a part of one of a log's files.
type partError struct {
	error
	name     string
	at, size int64
}

func (e partError) Unwrap() error { return e.error }

// RecheckSource repeats the accesses with which a move of the log has failed with ErrMoveSource, without copying anything.
// It returns nil if they no longer prevent a move, for example after a repair, or because retention has removed the file.
func (l *Log) RecheckSource(cause error) error {
	if err := l.CheckRecoverable(); err != nil {
		return err
	}
	files, err := l.dir.fs.ReadDir(l.dirPath())
	part, known := errors.AsType[partError](cause)
	if err != nil || !known || !slices.ContainsFunc(files, func(f vfs.FileInfo) bool { return f.Name == part.name }) {
		return err
	}
	f, err := l.dir.fs.Open(l.file(part.name))
	if err != nil {
		return err
	}
	defer f.Close()
	if n, err := f.ReadAt(make([]byte, part.size), part.at); int64(n) < part.size {
		return err
	}
	return nil
}

// copiedSegment is how much of a segment's file a move has copied. Those bytes stay the same until the log is
// truncated, or the segment is repaired or replaced.
type copiedSegment struct {
	segment     *logSegment
	repairs     int32
	truncations uint64
	bytes       int64
	// stamp is the modification time of the original if the copy is complete. The destination may have rounded or rejected it.
	stamp time.Time
}

// Copy copies what has changed in a log since the last call, and returns how many bytes of records that were. It
// calls pace after each part. If pace fails or ctx ends, the next call continues at that position. A complete file of the
// copy gets the modification time of its original, so a move that resumes after a crash only compares the two.
func (m *Move) Copy(ctx context.Context, l *Log, pace func(bytes int) error) (int64, error) {
	if err := l.Err(); err != nil {
		return 0, err
	}
	// Finish would find a foreign directory only after the whole copy, and with the replica paused.
	if err := m.to.checkLeftover(filepath.Join(m.to.path, l.id.String())); errors.Is(err, errNotALog) {
		return 0, err
	}
	return m.copyFiles(ctx, l, false, pace)
}

// Sweep removes the copies of the segments that retention, a deletion or compaction has removed from a log. It copies nothing,
// so it suits a move that waits for its turn.
func (m *Move) Sweep(l *Log) error {
	before, segments := m.idle, l.segments.Load()
	if m.from != l { // a reopened log has other segments
		before = nil
	}
	if segments == before || m.Copied() == 0 || l.Err() != nil || l.dir == m.to {
		return nil
	}
	p := m.newPass(l)
	staged, err := m.to.fs.ReadDir(p.stagedPath(""))
	if err != nil {
		return err
	}
	for _, f := range staged {
		base, isSegment := parseOffsetName(f.Name, logSuffix)
		if !isSegment {
			continue
		}
		// After a restart, only the last call shows that a segment was replaced.
		replaced := m.copied[f.Name] == nil && before != nil && (*before)[findSegment(*before, base)] != (*segments)[findSegment(*segments, base)]
		p.staged[f.Name] = f
		if replaced || p.outdated(f.Name, base) {
			if err := p.dropSegment(f.Name); err != nil {
				return err
			}
		}
	}
	m.idle = segments
	return nil
}

// TrackChanges returns a function that reports how many bytes of the log's segments were written since this call. Unlike the
// change of Size, that includes compacted segments, and deletions do not offset it. After a truncation, all bytes count.
func (l *Log) TrackChanges() (changed func() int64) {
	truncations, before := l.tail.truncations.Load(), map[*logSegment]int64{}
	for _, s := range *l.segments.Load() {
		before[s], _ = s.extent()
	}
	return func() (bytes int64) {
		for _, s := range *l.segments.Load() {
			size, _ := s.extent()
			bytes += size - before[s]
		}
		if l.tail.truncations.Load() != truncations {
			return l.Size()
		}
		return bytes
	}
}

// movePass is one comparison of a log with its copy.
type movePass struct {
	*Move
	ctx     context.Context
	final   bool // the log is closed
	pace    func(bytes int) error
	staged  map[string]vfs.FileInfo // the files of the copy, except a segment that is being written
	swept   *[]*logSegment          // the log's segments at the last sweep
	records int64
	paused  error // why the pass must end early, although all copied bytes are durable
}

func (m *Move) newPass(l *Log) *movePass {
	if m.from != l {
		m.from, m.copied = l, map[string]*copiedSegment{}
	}
	return &movePass{Move: m, staged: map[string]vfs.FileInfo{}}
}

func (m *Move) copyFiles(ctx context.Context, l *Log, final bool, pace func(int) error) (int64, error) {
	m.buffer = make([]byte, moveChunk)
	defer func() { m.buffer = nil }() // thousands of moves may be waiting
	p := m.newPass(l)
	p.ctx, p.final, p.pace = ctx, final, pace
	err := p.run()
	if err != nil && !errors.Is(err, ErrMoveSource) {
		m.from = nil // a failed write or sync may have lost bytes that count as copied
	}
	if err = cmp.Or(err, p.paused); err != nil {
		return p.records, fmt.Errorf("copy log %s to %s: %w", l.id, m.to.path, err)
	}
	return p.records, nil
}

func (p *movePass) stagedPath(name string) string { return filepath.Join(p.path, stagedLogName, name) }

func (p *movePass) run() error {
	fsys := p.to.fs
	if err := fsys.Mkdir(p.stagedPath("")); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	originals, err := p.from.dir.fs.ReadDir(p.from.dirPath())
	if err != nil {
		return sourceError(err)
	}
	originals = slices.DeleteFunc(originals, func(f vfs.FileInfo) bool {
		return f.IsDir || f.Special || slices.Contains([]string{tmpSuffix, deletedSuffix, cleanedSuffix, swapSuffix}, filepath.Ext(f.Name))
	})
	staged, err := fsys.ReadDir(p.stagedPath(""))
	if err != nil {
		return err
	}
	for _, f := range staged {
		if _, kept := slices.BinarySearchFunc(originals, f.Name, func(o vfs.FileInfo, name string) int { return cmp.Compare(o.Name, name) }); kept {
			p.staged[f.Name] = f
		} else if err := p.remove(f.Name); err != nil {
			return err
		}
	}
	p.size.Store(segmentFileBytes(maps.Values(p.staged)))
	for _, f := range originals {
		err := p.update(f)
		if removed := errors.Is(err, fs.ErrNotExist) && !p.final; err != nil && !removed {
			return err
		}
		if err := p.sweep(); err != nil {
			return err
		}
		if p.paused != nil {
			break
		}
	}
	return errors.Join(fsys.SyncDir(p.stagedPath("")), fsys.SyncDir(p.path))
}

// sweep removes the copies of the segments that have left the log. A pass can take hours. They would fill the destination
// meanwhile, and count as progress.
func (p *movePass) sweep() error {
	segments := p.from.segments.Load()
	if segments == p.swept {
		return nil
	}
	p.swept = segments
	for name := range p.staged {
		if base, isSegment := parseOffsetName(name, logSuffix); isSegment && p.outdated(name, base) {
			if err := p.dropSegment(name); err != nil {
				return err
			}
		}
	}
	return nil
}

// outdated reports whether a segment has left the log, or was replaced after it was copied.
func (p *movePass) outdated(name string, base int64) bool {
	segments, copied := *p.from.segments.Load(), p.copied[name]
	current := segments[findSegment(segments, base)]
	return current.base != base || copied != nil && copied.segment != current
}

// trimmed reports whether a file is a segment that was deleted from the start of the log. Its copy must stop, because the open
// file keeps its space.
func (p *movePass) trimmed(name string) bool {
	base, isSegment := parseOffsetName(name, logSuffix)
	return isSegment && base < (*p.from.segments.Load())[0].base
}

func (p *movePass) dropSegment(name string) error {
	p.size.Add(-p.staged[name].Size)
	delete(p.staged, name)
	return p.remove(name)
}

func segmentFileBytes(files iter.Seq[vfs.FileInfo]) (size int64) {
	for f := range files {
		if filepath.Ext(f.Name) == logSuffix {
			size += f.Size
		}
	}
	return size
}

func (p *movePass) remove(name string) error {
	delete(p.copied, name)
	if err := p.to.fs.Remove(p.stagedPath(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// update brings the copy of one file up to date. Until the final pass, it skips recently changed files other than
// segments: they are small, and would be copied again anyway.
func (p *movePass) update(f vfs.FileInfo) error {
	staged, exists := p.staged[f.Name]
	before := p.copied[f.Name]
	stamped := exists && staged.Size == f.Size && (staged.ModTime.Equal(f.ModTime) || before != nil && before.stamp.Equal(f.ModTime))
	settled := p.final || time.Since(f.ModTime).Abs() >= settledAge
	base, isSegment := parseOffsetName(f.Name, logSuffix)
	if !isSegment {
		if stamped && (before != nil || p.equal(f)) {
			p.copied[f.Name] = &copiedSegment{stamp: f.ModTime} // it needs no further comparison
			return nil
		}
		if p.paused != nil || !settled {
			return nil
		}
		end, err := p.copyRange(f, 0, f.Size, true)
		if ext := filepath.Ext(f.Name); errors.Is(err, ErrMoveSource) && (ext == indexSuffix || ext == timeIndexSuffix) {
			return p.remove(f.Name) // the copy rebuilds a missing index
		}
		if err == nil && end == f.Size {
			p.copied[f.Name] = &copiedSegment{stamp: f.ModTime}
		}
		return err
	}
	now := &copiedSegment{truncations: p.from.tail.truncations.Load()}
	segments := *p.from.segments.Load()
	if now.segment = segments[findSegment(segments, base)]; now.segment.base != base {
		return p.dropSegment(f.Name) // the file is being added to the log or removed from it
	}
	now.repairs = now.segment.repairs.Load()
	now.bytes, _ = now.segment.extent()
	now.bytes = min(now.bytes, f.Size)
	var from int64
	same := before != nil && before.segment == now.segment && before.repairs == now.repairs
	switch {
	case stamped && (same || before == nil && p.equal(f)):
		now.stamp, p.copied[f.Name] = f.ModTime, now
		return nil
	case p.paused != nil:
		return nil
	case exists && same && before.truncations == now.truncations && staged.Size >= before.bytes:
		from = min(before.bytes, now.bytes)
	}
	delete(p.copied, f.Name)
	delete(p.staged, f.Name)
	p.size.Add(from - staged.Size)
	stamp := settled && (p.final || now.bytes == f.Size)
	end, err := p.copyRange(f, from, now.bytes, stamp)
	if errors.Is(err, ErrMoveSource) && !p.final {
		now.segment.requestRepair()
	}
	if err != nil {
		return err
	}
	if stamp && end == now.bytes {
		now.stamp = f.ModTime
	}
	now.bytes, p.copied[f.Name] = end, now
	p.staged[f.Name] = vfs.FileInfo{Name: f.Name, Size: end}
	p.records += now.bytes - from
	if p.outdated(f.Name, base) {
		return p.dropSegment(f.Name)
	}
	return nil
}

// equal reports whether the copy of a file has the same content. The size and the modification time do not show that after a
// restart, because a repair and a restore from a backup keep both. It returns false if the pass has paused, or if a file cannot
// be read; copying it then reports the error.
func (p *movePass) equal(f vfs.FileInfo) bool {
	original, err := p.from.dir.fs.Open(p.from.file(f.Name))
	if err != nil {
		return false
	}
	defer original.Close()
	staged, err := p.to.fs.Open(p.stagedPath(f.Name))
	if err != nil {
		return false
	}
	defer staged.Close()
	const half = moveChunk / 2
	for at := int64(0); at < f.Size; at += half {
		size := min(half, f.Size-at)
		a, b := p.buffer[:size], p.buffer[half:half+size]
		n, _ := original.ReadAt(a, at)
		m, _ := staged.ReadAt(b, at)
		p.paused = cmp.Or(p.ctx.Err(), p.pace(0))
		if p.paused != nil || int64(min(n, m)) < size || !bytes.Equal(a, b) {
			return false
		}
	}
	return true
}

// copyRange durably makes the copy of a file end at the position to, and copies the bytes from the position from on.
// With stamp, it then sets the modification time. It returns the end of the copy, which is earlier if the pass has paused
// or the file was trimmed.
func (p *movePass) copyRange(f vfs.FileInfo, from, to int64, stamp bool) (end int64, err error) {
	in, err := p.from.dir.fs.Open(p.from.file(f.Name))
	if err != nil {
		return 0, sourceError(partError{error: err, name: f.Name})
	}
	defer in.Close()
	name, open := p.stagedPath(f.Name), p.to.fs.OpenReadWrite
	if from == 0 {
		if err := p.remove(f.Name); err != nil { // a crash must not leave new bytes under the old modification time
			return 0, err
		}
		open = p.to.fs.Create
	}
	out, err := open(name)
	if err != nil {
		return 0, err
	}
	end, err = p.transfer(f.Name, in, out, from, to)
	if err = errors.Join(err, out.Close()); err == nil && stamp && end == to {
		_ = p.to.fs.SetModTime(name, f.ModTime) // some file systems reject it; the file is then copied again after a restart
	}
	return end, err
}

func (p *movePass) transfer(name string, in, out vfs.File, from, to int64) (end int64, err error) {
	if err := out.Truncate(from); err != nil {
		return 0, err
	}
	at, synced, sum := from, from, uint32(0)
	for at < to && p.paused == nil && !p.trimmed(name) {
		if err := p.sweep(); err != nil {
			return 0, err
		}
		part := p.buffer[:min(moveChunk, to-at)]
		if n, err := in.ReadAt(part, at); n < len(part) {
			return 0, sourceError(partError{err, name, at, int64(len(part))})
		}
		if err := p.from.Err(); err != nil && !p.final { // for example, its topic was deleted
			return 0, err
		}
		if p.to.lack.Load() != nil || p.to.reserve.Full() {
			return 0, errDiskFull
		}
		if _, err := out.WriteAt(part, at); err != nil {
			return 0, err
		}
		at, sum = at+int64(len(part)), crc32.Update(sum, crc32.IEEETable, part)
		if filepath.Ext(name) == logSuffix {
			p.size.Add(int64(len(part)))
		}
		if at-synced >= moveSyncBytes {
			if err := p.syncAndVerify(out, synced, at, sum); err != nil {
				return 0, err
			}
			synced, sum = at, 0
		}
		p.paused = cmp.Or(p.ctx.Err(), p.pace(len(part)))
	}
	return at, p.syncAndVerify(out, synced, at, sum)
}

// syncAndVerify syncs a copy, reads a range back from the device, and compares its checksum. The original may be the only
// replica, and is deleted long before the scrub would find that the destination corrupts writes.
func (p *movePass) syncAndVerify(out vfs.File, from, to int64, want uint32) error {
	if err := out.Datasync(); err != nil || from == to {
		return err
	}
	if err := vfs.DropCache(out, 0, 0); err != nil { // a range would keep the pages at its edges
		return err
	}
	var sum uint32
	for at := from; at < to; at += moveChunk {
		part := p.buffer[:min(moveChunk, to-at)]
		if n, err := out.ReadAt(part, at); n < len(part) {
			return fmt.Errorf("read the copy back: %w", err)
		}
		sum = crc32.Update(sum, crc32.IEEETable, part)
	}
	if sum != want {
		return ErrCorruptCopy
	}
	return nil
}
