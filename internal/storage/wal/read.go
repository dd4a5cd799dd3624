package wal

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Visitor receives an entry and the position of its frame. The entry is valid only during the call.
type Visitor func(pos int64, e *Entry)

// Scan visits the unrevoked entries of the WAL in dir, if there is one, oldest first. It changes nothing. If it
// returns a CorruptError, it has still visited the intact frames, unless the checkpoint file is at fault.
func Scan(fsys vfs.FS, dir string, visit Visitor) error {
	c, err := loadCheckpoint(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		_, err = c.scan(fsys, dir, c.start+c.size, visit)
	}
	return err
}

// scan visits the frames that start below limit, and returns the end of the last one.
//
// A frame is written only after the previous one is durable. So an invalid frame is a torn write if it is the
// last, and corruption if a valid frame follows.
func (c *checkpoint) scan(fsys vfs.FS, dir string, limit int64, visit Visitor) (end int64, err error) {
	f, err := fsys.Open(filepath.Join(dir, FileName))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, &CorruptError{Reason: FileName + " is missing", LostBelow: lostTail}
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	length, err := f.Size()
	if err != nil {
		return 0, err
	}
	if c.start < c.size && length < c.size { // the file grows during the first lap
		limit = min(limit, length)
	}
	var frame, invalid []byte // invalid is the frame at end, if it has a header
	var corrupt CorruptError
	end = c.start
	for pos := end; pos < limit; pos += max(blockSize, padded(len(frame))) {
		if frame, err = c.readFrame(f, pos, frame); err != nil && !errors.Is(err, io.EOF) {
			return end, err
		}
		if len(frame) == 0 && pos == end {
			var corrected bool
			if invalid, corrected, err = c.readInvalid(f, pos); err != nil {
				return end, err
			} else if corrected {
				frame = invalid
				corrupt.addFrame(0, pos%c.size)
			}
		}
		if len(frame) == 0 {
			continue
		}
		if pos > end {
			corrupt.addFrame(pos, end%c.size)
			c.visitRemains(invalid, end, visit)
		}
		invalid, end = nil, pos+padded(len(frame))
		if !c.visitFrame(frame, pos, visit) {
			corrupt.addFrame(end, pos%c.size)
		}
	}
	if c.end != unknownEnd && length < min(end+padded(len(invalid))+blockSize, c.size) {
		corrupt.add(lostTail, "%s is truncated to %d bytes", FileName, length)
	} else if end < c.end {
		corrupt.addFrame(lostTail, end%c.size)
	}
	if corrupt.LostBelow == lostTail {
		c.visitRemains(invalid, end, visit)
	}
	return end, corrupt.orNil()
}

// readFrame reads the frame at pos into buf. The result is empty if no valid frame starts there, and the error is
// io.EOF if pos is beyond the end of the file.
func (r ring) readFrame(f io.ReaderAt, pos int64, buf []byte) ([]byte, error) {
	buf = slices.Grow(buf[:0], frameHeaderSize)[:frameHeaderSize]
	if err := wrap(f.ReadAt, buf, pos, r.size); err != nil {
		return buf[:0], err
	}
	n := frameLength(buf, r.salt, pos)
	if n < frameHeaderSize || n > r.size {
		return buf[:0], nil
	}
	buf = slices.Grow(buf[:0], int(n))[:n]
	switch err := wrap(f.ReadAt, buf, pos, r.size); {
	case errors.Is(err, io.EOF):
		return buf[:0], nil
	case err != nil || !intact(buf):
		return buf[:0], err
	}
	return buf, nil
}

// visitFrame reports whether all entries of the frame could be decoded.
func (c *checkpoint) visitFrame(frame []byte, pos int64, visit Visitor) bool {
	return eachEntry(frame, func(e *Entry) bool {
		if pos >= c.revoked[e.Key] {
			visit(pos, e)
		}
		return true
	})
}

// visitRemains visits the entries of an invalid frame whose batches are intact. No checksum covers their other fields.
func (c *checkpoint) visitRemains(frame []byte, pos int64, visit Visitor) {
	if frame == nil || !c.salvage {
		return
	}
	c.visitFrame(frame, pos, func(pos int64, e *Entry) {
		if e.whole() {
			visit(pos, e)
		}
	})
}

// Recover is Scan for the process that owns the directory, and must precede all other calls. The visited entries
// are held. If the WAL is corrupt, Recover visits nothing, and the caller must use Salvage and SetAside.
func (w *Log) Recover(visit Visitor) error {
	c, err := loadCheckpoint(w.opts.FS, w.opts.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		removeLeftovers(w.opts.FS, w.opts.Dir)
		return nil
	}
	if err == nil {
		_, err = c.scan(w.opts.FS, w.opts.Dir, c.start+c.size, func(int64, *Entry) {})
	}
	if err != nil {
		return err
	}
	w.mu.Lock()
	w.ring, w.state = c.ring, sealed
	for key, below := range c.revoked {
		w.partitions[key] = &partition{key: key, added: below, released: below, revoked: below}
	}
	w.mu.Unlock()
	end, err := c.scan(w.opts.FS, w.opts.Dir, c.start+c.size, func(pos int64, e *Entry) {
		w.mu.Lock()
		w.holdLocked(e.Key, pos)
		w.mu.Unlock()
		visit(pos, e)
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	w.end = end
	return err
}

// Replay visits the committed entries that are held for a partition. They must not be released meanwhile.
func (w *Log) Replay(key Key, visit Visitor) error {
	w.mu.Lock()
	p := w.partitions[key]
	if !p.held() {
		w.mu.Unlock()
		return nil
	}
	c, limit := checkpoint{ring: w.ring, end: unknownEnd}, min(p.added, w.end)
	c.start = p.first
	w.mu.Unlock()
	end, err := c.scan(w.opts.FS, w.opts.Dir, limit, func(pos int64, e *Entry) {
		if e.Key == key {
			visit(pos, e)
		}
	})
	if err == nil && end < limit {
		corrupt := new(CorruptError)
		corrupt.addFrame(lostTail, end%c.size)
		return corrupt
	}
	return err
}
