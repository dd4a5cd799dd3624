package datadir

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const (
	extentTitle  = "version=1\nsequence=%d\npeer=%d\nclosed=%t\n"
	logEndFormat = "%s %d %d %d %d %d %t"
)

// Extent is what the metadata directory knows of the content of a secondary directory. It reveals a disk that was
// replaced with an older copy of itself. The secondary directory has an extent too, with its own sequence number and
// the ends of the logs whose losses were accepted.
type Extent struct {
	Sequence int64
	Peer     int64 // the last sequence number that the other of the two directories is known to have stored
	Closed   bool  // the directory has not been in service since, so logs that Ends lacks are empty
	Ends     []LogEnd
}

// LogEnd is the offset below which the records of a log were durable.
type LogEnd struct {
	TopicID   [16]byte
	Partition int32
	Start     int64 // the records below it were deleted
	Offset    int64
	Epoch     int32 // the leader epoch of the offset before it; -1 if unknown
	Sequence  int64 // a disk with a lower sequence number may lack records of the log
	Exact     bool  // the log had no later records
	Peer      int64 // Extent.Peer when the end was recorded; 0 if that is the current one
}

// ExtentPath returns the file in dir with the extent of the directory with an ID.
func ExtentPath(dir string, id [16]byte) string {
	return filepath.Join(dir, MembersName+"."+hex.EncodeToString(id[:]))
}

// LoadExtent reads the extent of the directory with an ID. A corrupt file counts as missing, and the result is then zero.
func LoadExtent(fsys vfs.FS, dir string, id [16]byte) (e Extent, err error) {
	p, err := vfs.ReadFile(fsys, ExtentPath(dir, id))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return e, fmt.Errorf("read the log ends of the data directory: %w", err)
	}
	end := strings.LastIndex(string(p), "crc32c=")
	if end < 0 || string(p[end:]) != checksumLine(p[:end]) {
		return e, nil
	}
	body := strings.NewReader(string(p[:end]))
	_, err = fmt.Fscanf(body, extentTitle, &e.Sequence, &e.Peer, &e.Closed)
	for err == nil && body.Len() > 0 {
		var l LogEnd
		var topic string
		if _, err = fmt.Fscanf(body, logEndFormat, &topic, &l.Partition, &l.Start, &l.Offset, &l.Epoch, &l.Sequence, &l.Exact); err == nil {
			l.TopicID, err = decodeID(topic)
		}
		if next, _ := body.ReadByte(); err == nil && next != '\n' {
			_, err = fmt.Fscanf(body, "%d\n", &l.Peer)
		}
		e.Ends = append(e.Ends, l)
	}
	if err != nil {
		return Extent{}, fmt.Errorf("read %s: %w", ExtentPath(dir, id), err)
	}
	return e, nil
}

// SaveExtent durably writes the extent of the directory with an ID.
func SaveExtent(fsys vfs.FS, dir string, id [16]byte, e Extent) error {
	p := fmt.Appendf(nil, extentTitle, e.Sequence, e.Peer, e.Closed)
	for _, l := range e.Ends {
		p = fmt.Appendf(p, logEndFormat, encodeID(l.TopicID), l.Partition, l.Start, l.Offset, l.Epoch, l.Sequence, l.Exact)
		if l.Peer > 0 {
			p = fmt.Appendf(p, " %d", l.Peer)
		}
		p = append(p, '\n')
	}
	return vfs.ReplaceFileDurable(fsys, ExtentPath(dir, id), append(p, checksumLine(p)...))
}

// AcceptLoss durably records in a secondary directory that the operator has abandoned a log's missing records below an
// offset, so that the shorter log is not mistaken for an older copy. It does nothing in a metadata directory.
func AcceptLoss(fsys vfs.FS, dir string, end LogEnd) error {
	meta, _ := LoadMeta(fsys, dir) // the node reports a directory without an identity
	if meta == nil || !meta.Secondary() {
		return nil
	}
	e, err := LoadExtent(fsys, dir, meta.DirectoryID)
	if err != nil {
		return err
	}
	e.Ends = append(e.Ends, end)
	return SaveExtent(fsys, dir, meta.DirectoryID, e)
}
