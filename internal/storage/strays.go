package storage

import (
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/storage/patch"
)

// StrayLog describes the files of a log that was set aside; see Directory.Stray.
type StrayLog struct {
	ID    LogID
	Path  string
	Bytes int64 // of its segments
}

// errUnidentified means that a stray directory does not show its partition.
var errUnidentified = errors.New("the log has no valid partition.metadata")

// Strays returns the stray logs that can be read now. It reads from the disk if there are any.
func (d *Directory) Strays() (strays []StrayLog) {
	d.remover.mu.Lock()
	paths := slices.Sorted(maps.Keys(d.remover.strays))
	d.remover.mu.Unlock()
	for _, path := range paths {
		if s, err := d.describeStray(path); err == nil {
			strays = append(strays, s)
		}
	}
	return strays
}

func (d *Directory) describeStray(path string) (StrayLog, error) {
	p, err := vfs.ReadFile(d.fs, filepath.Join(path, partitionName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return StrayLog{}, err
	}
	name := filepath.Base(path)
	topic, partition, ok := datadir.ParseLogName(name[:strings.LastIndexByte(name, '.')])
	topicID, err := decodePartitionMetadata(p)
	if !ok || err != nil {
		return StrayLog{}, errUnidentified
	}
	s := StrayLog{ID: LogID{Topic: topic, Partition: partition, TopicID: topicID}, Path: path}
	files, err := listSegments(d.fs, path)
	for _, f := range files {
		s.Bytes += f.size
	}
	return s, err
}

// ReadStray is ReadCopy for one stray log.
func (d *Directory) ReadStray(s StrayLog, from, to int64) (patch.Copy, error) {
	return d.salvageCopy(s.ID, s.Path, from, to)
}

// isNeeded reports whether the directory of a removed log must be kept.
func (d *Directory) isNeeded(path string) bool {
	if d.needed == nil || removedSuffix(path) != strayDirSuffix {
		return false
	}
	s, err := d.describeStray(path)
	if err != nil {
		return !errors.Is(err, errUnidentified) // after an I/O error the topic is unknown, so keep the files
	}
	return d.needed(s, d.reserve.Full() || d.lack.Load() != nil)
}
