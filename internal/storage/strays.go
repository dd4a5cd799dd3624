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
	for _, path := range d.strayPaths() {
		if s, err := d.describeStray(path); err == nil {
			strays = append(strays, s)
		}
	}
	return strays
}

// StrayNames returns the partitions of all stray logs, without topic IDs. Unlike Strays, it includes unreadable logs.
func (d *Directory) StrayNames() (names []LogID) {
	for _, path := range d.strayPaths() {
		if topic, partition, ok := parseStrayPath(path); ok {
			names = append(names, LogID{Topic: topic, Partition: partition})
		}
	}
	return names
}

func (d *Directory) strayPaths() []string {
	d.remover.mu.Lock()
	defer d.remover.mu.Unlock()
	return slices.Sorted(maps.Keys(d.remover.strays))
}

func parseStrayPath(path string) (topic string, partition int32, ok bool) {
	name := filepath.Base(path)
	return datadir.ParseLogName(name[:strings.LastIndexByte(name, '.')])
}

// restoreTopicID rewrites an unreadable or invalid partition.metadata, because nothing else identifies a stray log.
func (l *Log) restoreTopicID() error {
	p, err := vfs.ReadFile(l.dir.fs, l.file(partitionName))
	if err == nil {
		_, err = decodePartitionMetadata(p)
	}
	if err == nil || l.id.TopicID == [16]byte{} {
		return nil
	}
	return l.dir.replaceFile(l.file(partitionName), encodePartitionMetadata(l.id.TopicID))
}

func (d *Directory) describeStray(path string) (StrayLog, error) {
	p, err := vfs.ReadFile(d.fs, filepath.Join(path, partitionName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return StrayLog{}, err
	}
	topic, partition, ok := parseStrayPath(path)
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
