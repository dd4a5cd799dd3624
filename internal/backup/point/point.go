package point

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// Root summarizes a point.
type Root struct {
	metadata.BackupPoint
	Topics, Partitions int32
	// Stale counts the partitions that have an earlier state.
	Stale int32
	// Bytes is the size of the records, including tiered ones.
	Bytes int64
	// Borrows means that the point needs tiered objects of the cluster that its own was restored or forked from.
	Borrows bool
	// Writer is nil in the points of release 0.4.0.
	Writer *Writer
}

// Index is the content of a point. Between points, it also records the progress of uploads.
type Index struct {
	// Metadata is a snapshot of the image at the cut. A topic that has no Log is not part of the point.
	Metadata []byte
	// Logs is sorted by topic id and partition.
	Logs []*Log
}

// Log is the state of a partition.
type Log struct {
	Topic metadata.ID
	Index int32
	// Start and End are the log start offset and the high watermark at the cut.
	Start, End int64
	// LastEpoch is the leader epoch at the cut. No record has a later one.
	LastEpoch int32
	// Tier refers to the records below Tier.End, unless it is empty.
	Tier metadata.TierPointer
	// TierEpochs has the leader epochs of those records, which identify their objects if the manifest is lost. It is empty
	// if the manifest was unreadable, and in the points of release 0.4.0.
	TierEpochs []manifest.Epoch
	// TierLenders has the clusters, other than that of the manifest, whose objects the manifest lists. It is empty in the
	// same cases.
	TierLenders []string
	// Stale means that the state is from an earlier cut. It is empty if no cut has included the partition.
	Stale bool
	// Excluded means that the topic has backup.exclude=true. Start then equals End.
	Excluded bool
	// Borrows means that Tier may refer to objects of another cluster.
	Borrows bool
	// Chain covers the offsets from Floor to End. It may continue above End, with records that are not part of the point.
	Chain Chain

	// Next is an unfinished replacement for Chain, which a restore ignores. Outdated means that the log no longer continues Chain.
	Next     *Chain
	Outdated bool
}

// Position describes the records that a chain covers.
type Position struct {
	// Start and End bound the offsets. Those without a batch were removed by compaction.
	Start, End int64
	// LastEpoch is the leader epoch of the offset before End.
	LastEpoch int32
	// Purged is the log's purge offset when the chain started, in leader epoch PurgedEpoch. That leader's log lacked
	// only tombstones and markers whose records the chain lacks too. It includes the leader's storage.Log.PurgingRepairs.
	Purged      int64
	PurgedEpoch int32
	// Cleaned is the log's clean point when the chain started. The chain has no record that one below it supersedes.
	Cleaned int64
}

// Chain is a copy of a log.
type Chain struct {
	Position
	Extents []Extent
	// CompactedAt is the time of the last check before the log's clean point was found above Cleaned. TrimmedAt is the
	// same for records below the floor in the first extent. Each is 0 until then.
	CompactedAt, TrimmedAt int64
	// Tracked means that the last point has checked the chain for removed records. Release 0.4.0 does not check.
	Tracked bool
}

// Extent is a run of batches with a footer, in the format of a tiered data object.
type Extent struct {
	Object Name
	// Pos and Size locate the extent in its object. Its last FooterSize bytes are the footer.
	Pos, Size  int64
	FooterSize int32
	// LastEpoch is the leader epoch of the offset before End.
	LastEpoch  int32
	Start, End int64
	// PackedAt is the time of the upload if the object is shared with other partitions, and 0 otherwise.
	PackedAt int64
}

// Floor returns the first offset that the point takes from the chain.
func (l *Log) Floor() int64 {
	if l.Tier.Empty() {
		return l.Start
	}
	return max(l.Start, l.Tier.End)
}

// Extents returns the extents with the point's records at or above an offset.
func (l *Log) Extents(from int64) []Extent {
	from = max(from, l.Floor())
	if from >= l.End {
		return nil
	}
	extents := above(l.Chain.Extents, from)
	n, _ := slices.BinarySearchFunc(extents, l.End, func(e Extent, end int64) int { return cmp.Compare(e.Start, end) })
	return extents[:n]
}

// Bytes returns the size of the point's records.
func (l *Log) Bytes() int64 { return l.Tier.Bytes + Size(l.Extents(0)) }

// Size returns the size of the batches in extents.
func Size(extents []Extent) (bytes int64) {
	for _, e := range extents {
		bytes += e.Size - int64(e.FooterSize)
	}
	return bytes
}

// above returns the extents that end above an offset.
func above(extents []Extent, offset int64) []Extent {
	n, _ := slices.BinarySearchFunc(extents, offset+1, func(e Extent, end int64) int { return cmp.Compare(e.End, end) })
	return extents[n:]
}

// Trim drops the extents that end at or below an offset.
func (c *Chain) Trim(start int64) {
	kept := above(c.Extents, start)
	if len(kept) < len(c.Extents) {
		c.TrimmedAt = 0
	}
	c.Start, c.Extents = min(max(c.Start, start), c.End), kept
}

// CompareLogs is the order of Index.Logs.
func CompareLogs(a, b *Log) int {
	return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Index, b.Index))
}

// Log returns the state of a partition, or nil if the point lacks it.
func (x *Index) Log(topic metadata.ID, index int32) *Log {
	if i, found := slices.BinarySearchFunc(x.Logs, &Log{Topic: topic, Index: index}, CompareLogs); found {
		return x.Logs[i]
	}
	return nil
}

// Image decodes the metadata.
func (x *Index) Image() (*metadata.Image, error) {
	img, err := metadata.ReadSnapshot(bytes.NewReader(x.Metadata))
	if err != nil {
		return nil, fmt.Errorf("cannot decode the metadata of the restore point: %w", err)
	}
	if err := img.CheckSupported(metadata.SupportedFeatures()); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNewer, err)
	}
	return img, nil
}

// Root returns the root of a point with this index.
func (x *Index) Root(p metadata.BackupPoint) Root {
	r := Root{BackupPoint: p, Partitions: int32(len(x.Logs))}
	for _, l := range x.Logs {
		if l.Index == 0 {
			r.Topics++
		}
		if l.Stale {
			r.Stale++
		}
		r.Bytes, r.Borrows = r.Bytes+l.Bytes(), r.Borrows || l.Borrows
	}
	return r
}

// check returns an error if a restore could not rely on the log's fields.
func (l *Log) check() error {
	if l.Index < 0 || l.Start < 0 || l.End < l.Start || l.Tier.Check() != nil || l.Floor() > l.End {
		return fmt.Errorf("offsets %d to %d are invalid", l.Start, l.End)
	}
	if l.Floor() < l.End && (l.Chain.Start > l.Floor() || l.Chain.End < l.End) {
		return fmt.Errorf("the chain does not cover offsets %d to %d", l.Floor(), l.End-1)
	}
	if l.Next != nil {
		return cmp.Or(l.Chain.check(), l.Next.check())
	}
	return l.Chain.check()
}

func (c *Chain) check() error {
	next := int64(0)
	for _, e := range c.Extents {
		if e.Start < next || e.End <= e.Start || e.End > c.End || e.Pos < 0 || e.FooterSize <= 0 || e.Size <= int64(e.FooterSize) {
			return fmt.Errorf("the extent with offsets %d to %d is invalid", e.Start, e.End-1)
		}
		next = e.End
	}
	return nil
}
