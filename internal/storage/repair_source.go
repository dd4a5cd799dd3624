package storage

import (
	"errors"
	"path/filepath"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/patch"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// copyBytes is the maximum size of the batches that one ReadCopy returns, unless the first batch alone is
// larger.
const copyBytes = 1 << 20

// ReadCopy returns verified batches from the start of the offset range [from, to), for the repair of a replica.
// If this node has no intact copy of offset from, the result has Missing set. ReadCopy also searches offline
// logs and logs that were moved aside, because they may have the last intact copy.
func (d *Directory) ReadCopy(id LogID, from, to int64) (patch.Copy, error) {
	missing := patch.Copy{Missing: true, Next: to}
	var paths []string
	switch l := d.Log(id.Topic, id.Partition); {
	case l == nil || l.id != id:
	case l.Err() != nil:
		paths = append(paths, l.dirPath())
	default:
		c, err := l.readCopy(from, to)
		if err != nil || !c.Missing {
			return c, err
		}
		missing = c
	}
	strays, err := d.straysOf(id)
	if err != nil {
		return patch.Copy{}, err
	}
	for _, path := range append(paths, strays...) {
		c, err := d.salvageCopy(id, path, from, to)
		if err != nil || !c.Missing {
			return c, err
		}
		missing.Next = min(missing.Next, c.Next)
	}
	return missing, nil
}

// straysOf returns the directories of a partition's logs that were moved aside.
func (d *Directory) straysOf(id LogID) (paths []string, err error) {
	infos, err := d.fs.ReadDir(d.path)
	prefix := removedPrefix(id, strayDirSuffix)
	for _, info := range infos {
		if removedSuffix(info.Name) != strayDirSuffix || info.Name[:strings.LastIndexByte(info.Name, '.')] != prefix {
			continue
		}
		path := filepath.Join(d.path, info.Name)
		p, _ := vfs.ReadFile(d.fs, filepath.Join(path, partitionName))
		if topicID, err := decodePartitionMetadata(p); err == nil && topicID == id.TopicID {
			paths = append(paths, path)
		}
	}
	return paths, err
}

// salvageCopy is readCopy for the files of a log that is not open.
func (d *Directory) salvageCopy(id LogID, path string, from, to int64) (patch.Copy, error) {
	l, err := d.openFiles(path, checkpointEntry{id: id}, 0)
	if err != nil {
		return patch.Copy{}, err
	}
	defer l.shut()
	c, err := l.readCopy(from, to)
	if err != nil || c.Missing {
		return c, err
	}
	// The leader epochs and the compaction state of an unopened log are unknown. So the copy ends with its last
	// batch, takes that batch's epoch, and reports the highest possible purge offset.
	batches, _, err := c.Split(0)
	if len(batches) == 0 {
		return patch.Copy{Missing: true, Next: c.Next}, err
	}
	last := batches[len(batches)-1]
	c.Next, c.Epoch, c.PurgeOffset = last.LastOffset()+1, last.LeaderEpoch(), segment.NoEnd
	return c, nil
}

func (l *Log) readCopy(from, to int64) (patch.Copy, error) {
	if start := l.LocalStart(); from < start {
		return patch.Copy{Missing: true, Next: min(start, to)}, nil
	}
	// Read the clean point before the records, because it rises after compaction removes records. The purge
	// offset rises before the removal, so it is read again after the records.
	c := patch.Copy{HighWatermark: l.RetentionBound(), Compaction: l.compaction()}
	truncations := l.tail.truncations.Load()
	s, err := l.readVerified(*l.segments.Load(), from, l.End(), copyBytes, true)
	defer s.Release()
	if bad, ok := errors.AsType[*segment.RangeError](err); ok {
		return patch.Copy{Missing: true, Next: min(bad.To, to)}, nil
	}
	if errors.Is(err, ErrOutOfRange) || err == nil && s.Len == 0 {
		return patch.Copy{Missing: true, Next: to}, nil
	}
	if err != nil {
		return patch.Copy{}, err
	}
	c.Next = min(s.Next, to)
	c.Epoch, c.PurgeOffset = l.EpochAt(c.Next-1), l.compaction().PurgeOffset
	s.from, s.truncations = from, truncations
	all, err := s.ReadBytes(nil)
	if err == nil {
		c.Batches, err = clip(all, from, to)
	}
	return c, err
}

// clip drops the batches that start at or above the offset to. It also trims empty batches to [from, to),
// because placeholders for lost records need not match the batch boundaries of other replicas.
func clip(batches []byte, from, to int64) ([]byte, error) {
	kept := batches[:0]
	for len(batches) > 0 {
		b, rest, err := record.Next(batches)
		if err != nil || b.BaseOffset() >= to {
			return kept, err
		}
		if b.Count() == 0 && (b.BaseOffset() < from || b.LastOffset() >= to) {
			b = record.Empty(max(b.BaseOffset(), from), min(b.LastOffset(), to-1), b.LeaderEpoch())
		}
		kept, batches = append(kept, b...), rest
	}
	return kept, nil
}

func (l *Log) compaction() patch.Compaction {
	point := max(l.cleaning.point.Load(), 0)
	if point == 0 && !l.options.Load().Compacted {
		return patch.Compaction{}
	}
	return patch.Compaction{CleanPoint: point, PurgeOffset: l.PurgeOffset()}
}
