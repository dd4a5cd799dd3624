package copier

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/record"
)

// comparisonTurn is how long a worker requests last batches before it fetches for its other partitions. The source delays
// each response for a batch that it must download.
const comparisonTurn = 500 * time.Millisecond

var (
	errMoved    = errors.New("the source has elected another leader")
	errWithheld = errors.New("the source does not return the last copied batch for a comparison; " +
		"if this persists, start its replicas, or check its object store and remote.fetch.max.wait.ms")
)

// comparison gathers the evidence for one partition that has records.
type comparison struct {
	p       *partition
	tail    mirror.Tail
	history mirror.History
	err     error
	pending bool // the source's batch was not requested, or may have been left out of a response for several partitions
	// withheld means that the source's batch is above its high watermark, or is still being downloaded.
	withheld bool
}

// result returns nil if the source's log continues the copy.
func (c *comparison) result() error {
	err := cmp.Or(c.err, c.tail.Continues(c.history))
	if err == nil && c.withheld {
		return errWithheld
	}
	return err
}

// verify checks that the source's logs continue the copies. Partitions for which its turn is too short stay unverified.
func (w *worker) verify(partitions []*partition) error {
	partitions, err := w.identify(partitions)
	if err != nil {
		return err
	}
	partitions = w.withoutRefilling(partitions)
	var list []*comparison
	comparisons := map[*partition]*comparison{}
	for _, p := range partitions {
		if log := p.copy.State(); log.End > log.Start {
			c := &comparison{p: p, tail: mirror.Tail{End: log.End, Epoch: log.LastEpoch, Compacted: p.replica.Config().Compacted()}}
			if c.tail.Last, c.err = p.copy.LastHeader(); c.err != nil {
				c.err = fmt.Errorf("cannot read the last copied batch here, to compare it with the source's: %w", c.err)
			}
			list, comparisons[p] = append(list, c), c
		}
	}
	if err := w.requestEpochEnds(list); err != nil {
		return err
	}
	if err := w.requestLastBatches(list); err != nil {
		return err
	}
	connects := w.client.Connects(w.broker)
	w.keep(partitions, func(p *partition) (err error) {
		if c := comparisons[p]; c != nil {
			if c.pending {
				return nil
			}
			err = c.result()
		}
		p.verified, p.connects = err == nil, connects
		return err
	})
	return nil
}

// identify returns the partitions that the worker's broker leads, in the mirrored cluster and topic.
func (w *worker) identify(partitions []*partition) ([]*partition, error) {
	leaders, err := requestLeaders(w.ctx, &w.peer, partitions)
	if err != nil {
		return nil, err
	}
	return w.keep(partitions, func(p *partition) error {
		at, err := leaders.find(p)
		switch {
		case err != nil:
			return err
		case at.broker != w.broker, p.verified && (at.epoch != p.sourceEpoch || at.topicID != p.sourceID):
			return errMoved
		}
		p.sourceID, p.sourceEpoch = at.topicID, at.epoch
		return nil
	}), nil
}

func (w *worker) requestEpochEnds(list []*comparison) error {
	if len(list) == 0 {
		return nil
	}
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1
	topics := map[string]int{}
	for _, c := range list {
		if _, listed := topics[c.p.name]; !listed {
			topics[c.p.name] = len(req.Topics)
			req.Topics = append(req.Topics, kmsg.OffsetForLeaderEpochRequestTopic{Topic: c.p.name})
		}
		t := &req.Topics[topics[c.p.name]]
		t.Partitions = append(t.Partitions, kmsg.OffsetForLeaderEpochRequestTopicPartition{
			Partition: c.p.index, CurrentLeaderEpoch: c.p.sourceEpoch, LeaderEpoch: c.tail.Epoch,
		})
	}
	resp, err := request[*kmsg.OffsetForLeaderEpochResponse](&w.peer, req)
	if err != nil {
		return err
	}
	ends := map[sourcePartition]kmsg.OffsetForLeaderEpochResponseTopicPartition{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			ends[sourcePartition{t.Topic, p.Partition}] = p
		}
	}
	for _, c := range list {
		switch end, found := ends[c.p.atSource()]; {
		case !found:
			c.err = errOmitted
		case end.ErrorCode != 0:
			c.err = kerr.ErrorForCode(end.ErrorCode)
		default:
			c.history.Epoch, c.history.EpochEnd = end.LeaderEpoch, end.EndOffset
		}
	}
	return nil
}

// requestLastBatches fetches the last copied batches again. It needs only their headers, but Kafka returns nothing of a
// batch that exceeds the limit, unless that is the first of the response. A larger batch may have replaced the copied one.
// It finishes at least one comparison, and leaves the others pending when its turn ends.
func (w *worker) requestLastBatches(list []*comparison) error {
	for _, c := range list {
		c.pending = c.err == nil && c.tail.Last != nil
	}
	for began := time.Now(); len(list) > 0 && time.Since(began) < comparisonTurn; {
		rest, err := w.requestTogether(list)
		if err != nil {
			return err
		}
		for i, c := range list[:len(list)-len(rest)] {
			if !c.pending {
				continue
			}
			if _, err := w.requestTogether(list[i : i+1]); err != nil || time.Since(began) >= comparisonTurn {
				return err
			}
		}
		list = rest
	}
	return nil
}

// requestTogether requests as many last batches as fit into one response, and returns the rest of the list.
func (w *worker) requestTogether(list []*comparison) (rest []*comparison, _ error) {
	req := newFetchRequest(0)
	req.unmetered = true
	var asked []*comparison
	limit := w.sizeLimit()
	for rest = list; len(rest) > 0; rest = rest[1:] {
		if c := rest[0]; c.pending {
			size := min(c.tail.Last.Length(), limit)
			if int(req.MaxBytes)+size > limit {
				break
			}
			req.add(c.p, c.tail.End-1, size)
			req.MaxBytes, asked = req.MaxBytes+int32(size), append(asked, c)
		}
	}
	if len(asked) == 0 {
		return rest, nil
	}
	return rest, w.send(req, func(resp *fetchResponse) error {
		for _, c := range asked {
			c.pending = false
			switch r := resp.partitions[c.p.atSource()]; {
			case r == nil:
				c.err = errOmitted
			case r.ErrorCode == kerr.OffsetOutOfRange.Code: // the next fetch tells whether that is a loss
			case r.ErrorCode == kerr.KafkaStorageError.Code, r.ErrorCode == kerr.UnknownServerError.Code:
				c.err = fmt.Errorf("cannot read the last copied batch at the source, at offset %d; check its disks and its object store: %w",
					c.tail.End-1, kerr.ErrorForCode(r.ErrorCode))
			case r.ErrorCode != 0:
				c.err = kerr.ErrorForCode(r.ErrorCode)
			default:
				c.history.Batch, c.err = firstHeader(r.RecordBatches)
				c.pending = c.err == nil && c.history.Batch == nil && len(asked) > 1
				c.withheld = len(r.RecordBatches) == 0 && (r.HighWatermark < c.tail.End || !c.tail.Compacted)
			}
		}
		return nil
	})
}

// firstHeader returns a copy of the header of the first batch, or nil unless there is a complete batch of format 2.
func firstHeader(records []byte) (record.Batch, error) {
	b, _, err := record.Next(records)
	if err != nil {
		return nil, nil
	}
	if err := b.Check(); err != nil {
		return nil, fmt.Errorf("%w: %w", mirror.ErrCorrupt, err)
	}
	return append(record.Batch(nil), b[:record.HeaderSize]...), nil
}
