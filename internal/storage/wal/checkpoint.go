package wal

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// The names of the WAL's files in the data directory. A WAL exists if its checkpoint file does.
const (
	FileName       = "shared.wal"
	CheckpointName = "shared.wal.checkpoint"
)

const (
	checkpointHead    = "chronik wal 1 salt %x size %d start %d\n"
	checkpointLine    = "%s %d %d\n"
	checkpointTrailer = "crc32c %08x\n"
)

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
}

func (c *checkpoint) encode() []byte {
	p := fmt.Appendf(nil, checkpointHead, c.salt, c.size, c.start)
	for key, below := range c.revoked {
		p = fmt.Appendf(p, checkpointLine, key.Topic, key.Partition, below)
	}
	return fmt.Appendf(p, checkpointTrailer, crc32.Checksum(p, castagnoli))
}

func loadCheckpoint(fsys vfs.FS, dir string) (checkpoint, error) {
	c := checkpoint{revoked: map[Key]int64{}}
	p, err := vfs.ReadFile(fsys, filepath.Join(dir, CheckpointName))
	if err != nil {
		return c, err
	}
	body := p[:bytes.LastIndexByte(bytes.TrimSuffix(p, []byte("\n")), '\n')+1]
	if string(p[len(body):]) != fmt.Sprintf(checkpointTrailer, crc32.Checksum(body, castagnoli)) {
		return c, fmt.Errorf("%w: %s: checksum mismatch", ErrCorrupt, CheckpointName)
	}
	head, lines, _ := strings.Cut(string(body), "\n")
	if _, err := fmt.Sscanf(head, checkpointHead, &c.salt, &c.size, &c.start); err != nil || c.size < minSize || c.size > maxSize || c.start < 0 {
		return c, fmt.Errorf("%w: %s: unsupported header %q", ErrCorrupt, CheckpointName, head)
	}
	for line := range strings.Lines(lines) {
		var key Key
		var below int64
		if _, err := fmt.Sscanf(line, checkpointLine, &key.Topic, &key.Partition, &below); err != nil {
			return c, fmt.Errorf("%w: %s: invalid line %q", ErrCorrupt, CheckpointName, line)
		}
		c.revoked[key] = below
	}
	return c, nil
}
