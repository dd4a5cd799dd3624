package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"math/bits"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
)

// lostTail is the LostBelow of a WAL whose last frames are gone.
const lostTail = math.MaxInt64

// CorruptError describes a corrupt WAL. It is an ErrCorrupt.
type CorruptError struct {
	Reason string
	// LostBelow is a position at and above which no committed entry is missing. It is 0 if none is missing at
	// all.
	LostBelow int64
}

// Error implements error.
func (e *CorruptError) Error() string { return ErrCorrupt.Error() + ": " + e.Reason }

// Unwrap returns ErrCorrupt.
func (e *CorruptError) Unwrap() error { return ErrCorrupt }

// add records a fault. The reason is the first fault that loses entries, if there is one.
func (e *CorruptError) add(lostBelow int64, format string, args ...any) {
	if e.Reason == "" || e.LostBelow == 0 && lostBelow > 0 {
		e.Reason = fmt.Sprintf(format, args...)
	}
	e.LostBelow = max(e.LostBelow, lostBelow)
}

func (e *CorruptError) addFrame(lostBelow, at int64) {
	e.add(lostBelow, "%s: the committed frame at byte %d is invalid", FileName, at)
}

func (e *CorruptError) orNil() error {
	if e.Reason == "" {
		return nil
	}
	return e
}

// Salvage is Scan, but also visits the intact entries of invalid frames, and works without the checkpoint file. An
// entry may therefore be misplaced or revoked, and the caller must check that it continues its segment.
func Salvage(fsys vfs.FS, dir string, visit Visitor) error {
	corrupt := new(CorruptError)
	c, err := loadCheckpoint(fsys, dir)
	if errors.As(err, &corrupt) {
		if c, err = inferCheckpoint(fsys, dir); errors.Is(err, fs.ErrNotExist) {
			corrupt.add(lostTail, "%s, and %s has no intact frame", corrupt.Reason, FileName)
		}
	}
	if err == nil {
		c.salvage = true
		_, err = c.scan(fsys, dir, c.start+c.size, visit)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return corrupt.orNil()
}

// inferCheckpoint returns a checkpoint that covers all frames in the file, or fs.ErrNotExist if there are none.
func inferCheckpoint(fsys vfs.FS, dir string) (checkpoint, error) {
	f, err := fsys.Open(filepath.Join(dir, FileName))
	if err != nil {
		return checkpoint{}, err
	}
	defer f.Close()
	size, err := f.Size() // less than the ring only during the first lap, when no position wraps
	if err != nil {
		return checkpoint{}, err
	}
	// The remains of an overwritten frame can contain records that look like frames. The real salt covers the
	// most bytes.
	var salt uint64
	covered, positions := map[uint64]int64{}, map[uint64][]int64{}
	var header [frameHeaderSize]byte
	var frame []byte
	for at := int64(0); at+blockSize <= size; at += max(blockSize, padded(len(frame))) {
		if _, err := f.ReadAt(header[:], at); err != nil {
			return checkpoint{}, err
		}
		r, pos := ring{salt: binary.BigEndian.Uint64(header[8:]), size: size}, int64(binary.BigEndian.Uint64(header[16:]))
		frame = frame[:0]
		if pos < 0 || pos%size != at {
			continue
		}
		if frame, err = r.readFrame(f, pos, frame); err != nil {
			return checkpoint{}, err
		} else if len(frame) == 0 {
			continue
		}
		positions[r.salt] = append(positions[r.salt], pos)
		covered[r.salt] += padded(len(frame))
		if covered[r.salt] > covered[salt] {
			salt = r.salt
		}
	}
	if len(positions) == 0 {
		return checkpoint{}, fs.ErrNotExist
	}
	last := slices.Max(positions[salt])
	lap := slices.DeleteFunc(positions[salt], func(pos int64) bool { return pos <= last-size })
	return checkpoint{ring: ring{salt: salt, size: size, start: slices.Min(lap)}, end: unknownEnd}, nil
}

// readInvalid reads an invalid frame at the position where the next frame is expected. If one flipped bit is its
// only fault, it returns the corrected frame: in the last frame, that fault would otherwise pass for a torn write.
// If not, it returns the frame as it is, padded to its declared length, or nil if no frame starts at pos.
func (r ring) readInvalid(f io.ReaderAt, pos int64) (frame []byte, corrected bool, err error) {
	read := func(n int64) []byte {
		if n < frameHeaderSize || n > r.size {
			return nil
		}
		p := make([]byte, n)
		if failed := wrap(f.ReadAt, p, pos, r.size); failed != nil && !errors.Is(failed, io.EOF) {
			err = failed
		}
		return p
	}
	valid := func(p []byte) bool {
		return frameLength(p, r.salt, pos) == int64(len(p)) && intact(p) && eachEntry(p, (*Entry).whole)
	}
	header := read(frameHeaderSize)
	n := int64(binary.BigEndian.Uint32(header[4:]))
	wrong := bits.OnesCount64(binary.BigEndian.Uint64(header[8:])^r.salt) + bits.OnesCount64(binary.BigEndian.Uint64(header[16:])^uint64(pos))
	if wrong > 1 {
		return nil, false, err
	}
	if p := read(n); p != nil && correctBit(p) && valid(p) {
		return p, true, err
	}
	if wrong > 0 {
		return nil, false, err
	}
	for bit := range 32 {
		if p := read(n ^ 1<<bit); p != nil {
			binary.BigEndian.PutUint32(p[4:], uint32(len(p)))
			if valid(p) {
				return p, true, err
			}
		}
	}
	frame = read(n)
	return frame, false, err
}

// correctBit flips the one bit that makes a frame match its checksum, and reports whether there is such a bit. A CRC
// is linear, so the difference between the stored and the computed value depends only on the position of the bit.
func correctBit(frame []byte) bool {
	body := frame[4:]
	sum := crc32.Checksum(body, castagnoli)
	difference := sum ^ binary.BigEndian.Uint32(frame)
	if bits.OnesCount32(difference) == 1 {
		binary.BigEndian.PutUint32(frame, sum)
		return true
	}
	effect := uint32(1)
	for bit := 8*int64(len(body)) - 1; bit >= 0; bit-- {
		effect = effect>>1 ^ effect&1*crc32.Castagnoli
		if effect == difference {
			body[bit/8] ^= 1 << (bit % 8)
			return true
		}
	}
	return false
}

// whole reports whether the entry consists of intact batches that end at its end offset.
func (e *Entry) whole() bool {
	for p := e.Data; ; {
		b, rest, err := record.Next(p)
		if err != nil || b.Check() != nil {
			return false
		}
		p = rest
		if len(p) == 0 {
			return b.LastOffset()+1 == e.End
		}
	}
}

// SetAside durably renames the files of a corrupt WAL, so that nothing replays or overwrites them. It returns the
// suffix that it added to their names.
func SetAside(fsys vfs.FS, dir string) (suffix string, err error) {
	infos, err := fsys.ReadDir(dir)
	if err != nil {
		return "", err
	}
	for n, taken := 1, true; taken; n++ {
		suffix = fmt.Sprintf(".%d.corrupt", n)
		taken = slices.ContainsFunc(infos, func(info vfs.FileInfo) bool { return strings.HasSuffix(info.Name, suffix) })
	}
	for _, name := range []string{CheckpointName, FileName} { // a checkpoint alone would signal lost entries
		path := filepath.Join(dir, name)
		if err := fsys.Rename(path, path+suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
		if err := fsys.SyncDir(dir); err != nil {
			return "", err
		}
	}
	return suffix, nil
}
