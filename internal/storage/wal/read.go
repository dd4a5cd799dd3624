package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Visitor receives an entry and the position of its frame. The entry is valid only during the call.
type Visitor func(pos int64, e *Entry)

// Scan visits the unrevoked entries of the WAL in dir, if there is one, oldest first. It changes nothing. If it
// returns ErrCorrupt, it has still visited the entries of all intact frames.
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
		return 0, fmt.Errorf("%w: %s is missing", ErrCorrupt, FileName)
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var frame []byte
	var corrupt error
	end = c.start
	for pos := end; pos < limit; {
		if frame, err = c.readFrame(f, pos, frame); errors.Is(err, io.EOF) && c.start < c.size {
			break // the file grows during the first lap
		} else if err != nil && !errors.Is(err, io.EOF) {
			return end, err
		}
		if len(frame) == 0 {
			pos += blockSize
			continue
		}
		if decoded := c.visitFrame(frame, pos, visit); corrupt == nil && (pos != end || !decoded) {
			corrupt = invalidFrame(end % c.size)
		}
		pos += padded(len(frame))
		end = pos
	}
	return end, corrupt
}

func invalidFrame(at int64) error {
	return fmt.Errorf("%w: %s: the committed frame at byte %d is invalid", ErrCorrupt, FileName, at)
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
func (c *checkpoint) visitFrame(frame []byte, pos int64, visit Visitor) (ok bool) {
	var e Entry
	for p := frame[frameHeaderSize:]; len(p) > 0; p = p[e.size():] {
		if e, ok = decodeEntry(p); !ok {
			return false
		}
		if pos >= c.revoked[e.Key] {
			visit(pos, &e)
		}
	}
	return true
}

// Recover is Scan for the process that owns the directory, and must precede all other calls. The visited entries
// are held.
func (w *Log) Recover(visit Visitor) error {
	c, err := loadCheckpoint(w.o.FS, w.o.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		_ = w.o.FS.Remove(filepath.Join(w.o.Dir, FileName)) // left by a crash during creation or removal
		return nil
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
	end, err := c.scan(w.o.FS, w.o.Dir, c.start+c.size, func(pos int64, e *Entry) {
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
	c, limit := checkpoint{ring: w.ring}, min(p.added, w.end)
	c.start = p.first
	w.mu.Unlock()
	end, err := c.scan(w.o.FS, w.o.Dir, limit, func(pos int64, e *Entry) {
		if e.Key == key {
			visit(pos, e)
		}
	})
	if err == nil && end < limit {
		return invalidFrame(end % c.size)
	}
	return err
}
