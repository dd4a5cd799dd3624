package wal

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// The names of the WAL's files in the data directory.
const (
	FileName       = "shared.wal"
	CheckpointName = "shared.wal.checkpoint"
	// retiredName is the checkpoint file during a removal. It distinguishes that from the loss of the file.
	retiredName = "shared.wal.retired"
)

const (
	checkpointHead    = "chronik wal 1 salt %x size %d start %d\n"
	checkpointLine    = "%s %d %d\n"
	checkpointTrailer = "crc32c %08x\n"
)

// endKey names the line that holds checkpoint.end. Earlier releases read it as the line of a topic that cannot exist.
var endKey = Key{Topic: "@end"}

const unknownEnd = -1

// ring describes the WAL file.
type ring struct {
	salt  uint64
	size  int64
	start int64 // a replay starts at this position
}

// checkpoint is the content of the checkpoint file.
type checkpoint struct {
	ring
	revoked map[Key]int64 // a partition's entries in frames that start below this position are revoked
	// end is a lower bound for the end of the committed frames. A writer that records it also keeps the file longer
	// than its frames; see Log.grow. It is unknownEnd for other writers.
	end int64

	salvage bool // not stored: a scan also visits the remains of invalid frames
}

func (c *checkpoint) encode() []byte {
	p := fmt.Appendf(nil, checkpointHead, c.salt, c.size, c.start)
	p = fmt.Appendf(p, checkpointLine, endKey.Topic, endKey.Partition, c.end)
	for key, below := range c.revoked {
		p = fmt.Appendf(p, checkpointLine, key.Topic, key.Partition, below)
	}
	return fmt.Appendf(p, checkpointTrailer, crc32.Checksum(p, castagnoli))
}

// loadCheckpoint returns fs.ErrNotExist if the directory has no WAL.
func loadCheckpoint(fsys vfs.FS, dir string) (checkpoint, error) {
	c := checkpoint{revoked: map[Key]int64{}, end: unknownEnd}
	p, err := vfs.ReadFile(fsys, filepath.Join(dir, CheckpointName))
	if errors.Is(err, fs.ErrNotExist) {
		return c, missingCheckpoint(fsys, dir)
	}
	if err != nil {
		return c, err
	}
	body := p[:bytes.LastIndexByte(bytes.TrimSuffix(p, []byte("\n")), '\n')+1]
	if string(p[len(body):]) != fmt.Sprintf(checkpointTrailer, crc32.Checksum(body, castagnoli)) {
		return c, &CorruptError{Reason: CheckpointName + ": checksum mismatch"}
	}
	head, lines, _ := strings.Cut(string(body), "\n")
	if _, err := fmt.Sscanf(head, checkpointHead, &c.salt, &c.size, &c.start); err != nil || c.size < minSize || c.size > maxSize || c.start < 0 {
		return c, fmt.Errorf("%s: unsupported header %q", CheckpointName, head)
	}
	for line := range strings.Lines(lines) {
		var key Key
		var below int64
		if _, err := fmt.Sscanf(line, checkpointLine, &key.Topic, &key.Partition, &below); err != nil {
			return c, fmt.Errorf("%s: unsupported line %q", CheckpointName, line)
		}
		if key == endKey {
			c.end = below
		} else {
			c.revoked[key] = below
		}
	}
	return c, nil
}

// missingCheckpoint returns fs.ErrNotExist unless frames show that the checkpoint file was lost.
func missingCheckpoint(fsys vfs.FS, dir string) error {
	if retired, err := vfs.Exists(fsys, filepath.Join(dir, retiredName)); err != nil {
		return err
	} else if retired {
		return fs.ErrNotExist
	}
	if _, err := inferCheckpoint(fsys, dir); err != nil {
		return err
	}
	return &CorruptError{Reason: CheckpointName + " is missing"}
}
