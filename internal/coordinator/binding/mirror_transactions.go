package binding

import (
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// truncates reports whether d changes a partition that a failback or an undo is truncating.
func truncates(img *metadata.Image, d *metadata.Delta) bool {
	if len(img.Mirrors()) == 0 {
		return false
	}
	for _, touched := range d.Topics() {
		t := img.TopicByID(touched.ID)
		if t == nil {
			continue
		}
		for p := range touched.Partitions(t) {
			if p.Truncating() {
				return true
			}
		}
	}
	return false
}

// reversed also covers the time after the truncation, because a shard may have been offline during it.
func (t *Transactions) reversed(at txn.Partition) bool {
	img := t.Image()
	topic := img.TopicByName(at.Topic)
	if topic == nil || !topic.Mirroring() {
		return false
	}
	p := img.Partition(topic.ID, at.Index)
	return p != nil && p.Mirror().GetTruncatedEpoch() > 0
}

// abortReversed ignores failures, because a shard that is loading or has moved does the same once it is loaded.
func (t *Transactions) abortReversed() {
	for _, p := range t.shards.Partitions() {
		t.shards.Submit(p, coordinator.Event[*txn.Machine]{Run: (*txn.Machine).AbortReversed, Fail: func(error) {}})
	}
}
