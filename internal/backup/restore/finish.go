package restore

import (
	"context"
	"fmt"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
)

// finish appends the batches that make a downloaded log agree with the other logs of the point: corrections of a
// coordinator's state from the offset end on, and then the markers of open transactions. They and their order depend
// only on the point, so a later leader appends the same ones.
func (j *job) finish(ctx context.Context, to *replica.Copy, c *contents, l *point.Log, end int64) error {
	from := c.image.TopicByID(l.Topic)
	markers, err := j.markers(ctx, to, from, l)
	if err != nil {
		return err
	}
	corrections, err := j.corrections(ctx, c, from.Name, l)
	if err != nil {
		return err
	}
	var batches []record.Batch
	next := to.End()
	for _, r := range corrections[min(next-end, int64(len(corrections))):] {
		builder := record.NewBuilder()
		builder.Add(j.source.name.Time, r.Key, r.Value)
		b, err := builder.Build()
		if err != nil {
			return err
		}
		batches = append(batches, b)
	}
	batches = append(batches, markers...)
	if len(batches) == 0 {
		return nil
	}
	for i, b := range batches {
		b.SetBaseOffset(next + int64(i))
	}
	_, err = to.Append(batches)
	return err
}

// markers returns a marker for each open transaction that nothing else will end.
func (j *job) markers(ctx context.Context, to *replica.Copy, from *metadata.Topic, l *point.Log) (markers []record.Batch, _ error) {
	open := openTransactions(to)
	// A mirror gets its markers from the source, or at its cutover.
	if len(open) == 0 || j.restore.WholeCluster && from.Partitions[l.Index].ReadOnly() {
		return nil, nil
	}
	known, err := j.source.transactions.get(ctx)
	if err != nil {
		return nil, err
	}
	// The coordinators of a restored cluster end the transactions, if their logs are whole and from the same instant.
	if j.restore.WholeCluster && !j.source.name.Partial && len(known.lost.ranges) == 0 {
		return nil, nil
	}
	for _, p := range open {
		commit := known.commits(txn.Producer{ID: p.ProducerID, Epoch: p.Epoch}, from.Name, l)
		if err := j.requireConsent(&known.lost); err != nil && !commit { // the decision to commit may be lost
			return nil, err
		}
		markers = append(markers, record.NewMarker(p.ProducerID, p.Epoch, record.Marker{Commit: commit}, j.source.name.Time))
	}
	return markers, nil
}

// corrections returns the records that a cluster restore adds to the log of a coordinator.
func (j *job) corrections(ctx context.Context, c *contents, topic string, l *point.Log) ([]coordinator.Record, error) {
	switch {
	case !j.restore.WholeCluster || !j.internal:
		return nil, nil
	case topic == group.Topic && len(c.staleTopics()) > 0: // in a complete point, they are excluded topics
		return j.loweredOffsets(ctx, c, l)
	case topic == txn.Topic && (l.Stale || j.mayHaveGap):
		return j.outdatedProducers(ctx, l)
	}
	return nil, nil
}

// loweredOffsets moves the committed offsets that are beyond the end of a partition with an earlier state to that end.
// The groups would otherwise skip the new records that reuse the offsets in between.
func (j *job) loweredOffsets(ctx context.Context, c *contents, l *point.Log) (records []coordinator.Record, _ error) {
	if j.offsets == nil {
		j.offsets = newReplay(l, newOffsets(c.staleTopics()))
	}
	if err := j.offsets.run(ctx, j.source.archive); err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", group.Topic, err)
	}
	if _, err := j.source.settle(ctx, j.offsets); err != nil {
		return nil, err
	}
	for _, o := range j.offsets.state.list(c) {
		if o.lowered {
			j.logger.Warn("lowering a committed offset to the end of a partition with an earlier state",
				"group", o.group, "group_topic", o.Topic, "group_partition", o.Partition, "offset", o.Offset)
			records = append(records, group.OffsetRecord(o.group, o.Committed))
		}
	}
	return records, nil
}

// outdatedProducers deletes the transactional IDs whose latest state may be missing. Partitions may know a later epoch
// of such a producer, and would reject its records. It now gets a new producer ID.
func (j *job) outdatedProducers(ctx context.Context, l *point.Log) (records []coordinator.Record, _ error) {
	known, err := j.source.transactions.get(ctx)
	if err != nil {
		return nil, err
	}
	for _, id := range known.outdated[l.Index] {
		records = append(records, txn.Tombstone(id))
	}
	return records, nil
}
