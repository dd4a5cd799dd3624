package backup

import (
	"errors"
	"fmt"
	"iter"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

var (
	errNoLeader = errors.New("it has no leader")
	errAdopting = errors.New("it has not been compared with the adopted object store yet")
)

// partition is a partition of an image.
type partition struct {
	*metadata.Partition
	id    manifest.Partition
	topic *metadata.Topic
}

// partitions yields the partitions that belong in a point.
func partitions(img *metadata.Image) iter.Seq[partition] {
	return func(yield func(partition) bool) {
		for t := range img.Topics() {
			if t.Restore.Active() {
				continue
			}
			for _, p := range t.Partitions {
				if !yield(partition{p, manifest.Partition{Topic: t.ID, Index: p.Index}, t}) {
					return
				}
			}
		}
	}
}

// partitionID converts the fields of a message. A malformed topic id matches no topic.
func partitionID(topic []byte, index int32) manifest.Partition {
	id := manifest.Partition{Index: index}
	if len(topic) == len(id.Topic) {
		id.Topic = metadata.ID(topic)
	}
	return id
}

// unavailable returns why the metadata rules out a backup of the partition, or nil.
func (p partition) unavailable() error {
	switch {
	case p.Leader < 0:
		return errNoLeader
	case p.Tier().Adopting:
		return errAdopting
	}
	return nil
}

// failures are the partitions that an attempt cannot back up.
type failures struct {
	partitions map[manifest.Partition]error
	first      error // names its partition
}

func (f *failures) add(p partition, err error) {
	if f.first == nil {
		f.partitions = map[manifest.Partition]error{}
		f.first = fmt.Errorf("partition %s-%d: %w", p.topic.Name, p.Index, err)
	}
	f.partitions[p.id] = err
}
