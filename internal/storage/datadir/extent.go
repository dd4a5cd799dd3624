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
	extentTitle  = "version=1\nbroker.epoch=%d\nclosed=%t\n"
	logEndFormat = "%s %d %d\n"
)

// Extent is what the metadata directory knows of the content of a secondary directory. It reveals a disk that was
// replaced with an older copy of itself.
type Extent struct {
	Epoch  int64 // the broker epoch that the directory has recorded
	Closed bool  // the directory has not been in service since Ends was taken
	Ends   []LogEnd
}

// LogEnd is the offset below which the records of a log were durable.
type LogEnd struct {
	TopicID   [16]byte
	Partition int32
	Offset    int64
}

func extentPath(metadataDir string, id [16]byte) string {
	return filepath.Join(metadataDir, MembersName+"."+hex.EncodeToString(id[:]))
}

// LoadExtent reads the extent of the directory with an ID. A corrupt file counts as missing, and the result is then zero.
func LoadExtent(fsys vfs.FS, metadataDir string, id [16]byte) (e Extent, err error) {
	p, err := vfs.ReadFile(fsys, extentPath(metadataDir, id))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return e, fmt.Errorf("read the log ends of the data directory: %w", err)
	}
	end := strings.LastIndex(string(p), "crc32c=")
	if end < 0 || string(p[end:]) != checksumLine(p[:end]) {
		return e, nil
	}
	body := strings.NewReader(string(p[:end]))
	_, err = fmt.Fscanf(body, extentTitle, &e.Epoch, &e.Closed)
	for err == nil && body.Len() > 0 {
		var l LogEnd
		var topic string
		if _, err = fmt.Fscanf(body, logEndFormat, &topic, &l.Partition, &l.Offset); err == nil {
			l.TopicID, err = decodeID(topic)
		}
		e.Ends = append(e.Ends, l)
	}
	if err != nil {
		return Extent{}, fmt.Errorf("read %s: %w", extentPath(metadataDir, id), err)
	}
	return e, nil
}

// SaveExtent durably writes the extent of the directory with an ID.
func SaveExtent(fsys vfs.FS, metadataDir string, id [16]byte, e Extent) error {
	p := fmt.Appendf(nil, extentTitle, e.Epoch, e.Closed)
	for _, l := range e.Ends {
		p = fmt.Appendf(p, logEndFormat, encodeID(l.TopicID), l.Partition, l.Offset)
	}
	return vfs.ReplaceFileDurable(fsys, extentPath(metadataDir, id), append(p, checksumLine(p)...))
}

// RemoveExtent durably removes the extent of the directory with an ID, if there is one.
func RemoveExtent(fsys vfs.FS, metadataDir string, id [16]byte) error {
	if err := fsys.Remove(extentPath(metadataDir, id)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fsys.SyncDir(metadataDir)
}
