package copier

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/record"
)

const (
	cleanupPolicy   = "cleanup.policy"
	deleteRetention = "delete.retention.ms"
)

// gapCheck decides whether the copies may pass the offsets that one response lacks.
type gapCheck struct {
	peer *peer
	// settings requests the configurations of the response's topics. The local ones may be outdated, above all after
	// an outage.
	settings func() (*kmsg.DescribeConfigsResponse, error)
	// confirmed returns the result of confirmTogether.
	confirmed func() map[partitionProbe]bool
}

func newGapCheck(w *worker, asked []*partition, resp *fetchResponse) *gapCheck {
	b := &w.peer
	confirmed := sync.OnceValue(func() map[partitionProbe]bool { return w.confirmTogether(asked, resp) })
	return &gapCheck{peer: b, confirmed: confirmed, settings: sync.OnceValues(func() (*kmsg.DescribeConfigsResponse, error) {
		req, listed := kmsg.NewPtrDescribeConfigsRequest(), map[string]bool{}
		for id, r := range resp.partitions {
			if len(r.RecordBatches) > 0 && !listed[id.topic] {
				listed[id.topic] = true
				req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
					ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: id.topic, ConfigNames: []string{cleanupPolicy, deleteRetention},
				})
			}
		}
		return request[*kmsg.DescribeConfigsResponse](b, req)
	})}
}

// check returns an error if the batches that continue a copy at end may lack a tombstone or a transaction marker. The
// source keeps those for delete.retention.ms, so a gap is harmless while the copy lags less than that. A first copy may
// pass any gap, and is audited afterward.
func (g *gapCheck) check(p *partition, batches []record.Batch, end, lagMillis int64) error {
	gap, found := mirror.FirstGap(batches, end)
	if !found {
		return nil
	}
	compacted, retentionMillis, err := g.compaction(p)
	if err != nil {
		return fmt.Errorf("cannot read the source's %s: %w", deleteRetention, err)
	}
	if !compacted {
		return g.checkUncompacted(p, batches, end, gap, lagMillis, retentionMillis)
	}
	p.mu.Lock()
	recent := lagMillis <= retentionMillis && !p.progress.Refilling(end)
	firstCopy := p.auditableLocked()
	p.mu.Unlock()
	if recent {
		return nil
	}
	if !firstCopy || !p.replica.Config().Compacted() {
		return mirror.Purged(gap, lagMillis)
	}
	return g.passUntilAudit(p, batches, gap)
}

// auditableLocked reports whether the partition is in a stored first copy. A later leader audits only those.
func (p *partition) auditableLocked() bool {
	return p.progress.FirstCopy() && p.stored.GetProgress().GetSyncedMs() == 0
}

// passUntilAudit lets a first copy pass a gap that may have had a tombstone.
func (g *gapCheck) passUntilAudit(p *partition, batches []record.Batch, gap int64) error {
	if err := g.checkMarkers(p, batches, gap); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.progress.Unaudited = batches[len(batches)-1].LastOffset() + 1
	return nil
}

// checkUncompacted is check for a topic that may have been compacted only while the copy lagged.
func (g *gapCheck) checkUncompacted(p *partition, batches []record.Batch, end, gap, lagMillis, retentionMillis int64) error {
	p.mu.Lock()
	from, now := end, p.m.o.Clock.NowMillis()
	if p.progress.Filling() { // earlier gaps can be older than the copy
		known := p.firstSourceEnd()
		from, lagMillis = max(end, known.Offset), now-known.Millis
	}
	audits := p.auditableLocked() && p.outlastsLocked(retentionMillis)
	p.mu.Unlock()
	if lagMillis > retentionMillis {
		switch found, err := g.showsCompaction(p, batches, end, from); {
		case err != nil:
			return err
		case found:
			return mirror.Purged(from, lagMillis)
		}
	}
	if !audits {
		return nil
	}
	if found, err := g.showsCompaction(p, batches, end, end); !found {
		return err
	}
	return g.passUntilAudit(p, batches, gap)
}

// outlastsLocked reports whether a temporary compaction may have purged a tombstone since the log was empty. Tiered topics are
// exempt, because they cannot be compacted.
func (p *partition) outlastsLocked(retentionMillis int64) bool {
	return p.m.o.Clock.NowMillis()-p.progress.Began.Millis > retentionMillis && !p.copy.Tiered()
}

// firstSourceEnd returns the earliest known end of the source's log since the copy was empty. An undo starts a first copy, but
// keeps the records from before the cutover. The caller holds mu.
func (p *partition) firstSourceEnd() mirror.Observation {
	if kept := p.stored.GetKept(); kept != nil && p.progress.Began.Millis <= kept.GetUndoMs() {
		return mirror.Observation{Offset: kept.GetSourceEnd(), Millis: kept.GetObservedMs()}
	}
	return p.progress.FirstEnd()
}

// showsCompaction reports whether the batches that continue a copy at end lack records from an offset on, for another reason than
// repair-log.
func (g *gapCheck) showsCompaction(p *partition, batches []record.Batch, end, from int64) (bool, error) {
	next := batches[0].BaseOffset()
	for _, b := range batches {
		lacksRecords := b.Count() <= b.LastOffsetDelta() && !isPlaceholder(b)
		if b.BaseOffset() > max(next, from) || lacksRecords && b.LastOffset() >= from {
			return true, nil
		}
		next = b.LastOffset() + 1
	}
	if batches[0].BaseOffset() <= from {
		return false, nil
	}
	// Chronik omits empty batches at the start of a response, so only a fetch of the preceding batch shows a placeholder. At the
	// end of a segment it shows none, and the gap counts as compaction.
	copied, err := p.copy.LastHeader()
	if err != nil || copied == nil {
		return false, err
	}
	records, err := g.peer.fetchAt(p, copied.BaseOffset(), copied.Length()+record.HeaderSize)
	if err != nil {
		return false, err
	}
	for len(records) >= record.HeaderSize {
		header := record.Batch(records)
		if header.LastOffset() >= end {
			return header.BaseOffset() > end || !isPlaceholder(header), nil
		}
		records = records[min(max(header.Length(), record.HeaderSize), len(records)):]
	}
	return true, nil
}

// isPlaceholder reports whether repair-log may have written a batch. The empty batches of compaction keep their timestamps.
func isPlaceholder(b record.Batch) bool {
	return b.Count() == 0 && b.ProducerID() < 0 && b.MaxTimestamp() < 0
}

// compaction returns whether a topic is compacted on either side, and how long the source keeps its tombstones.
func (g *gapCheck) compaction(p *partition) (compacted bool, retentionMillis int64, _ error) {
	resp, err := g.settings()
	if err != nil {
		return false, 0, err
	}
	for _, r := range resp.Resources {
		if r.ResourceName != p.name {
			continue
		}
		local := p.replica.Config() // a compatible service may omit a setting
		compacted, retentionMillis = local.Compacted(), local.DeleteRetentionMillis
		for _, c := range r.Configs {
			switch {
			case c.Value == nil:
			case c.Name == cleanupPolicy:
				compacted = compacted || strings.Contains(*c.Value, "compact")
			case c.Name == deleteRetention:
				retentionMillis, err = strconv.ParseInt(*c.Value, 10, 64)
			}
		}
		return compacted, retentionMillis, cmp.Or(kerr.ErrorForCode(r.ErrorCode), err)
	}
	return false, 0, errOmitted
}

// checkMarkers returns a Loss unless the source still has the first batch of each transaction that is open in the copy,
// and does not end before the gap. Compaction purges a marker only after all batches of its transaction.
func (g *gapCheck) checkMarkers(p *partition, batches []record.Batch, gap int64) error {
	ended := map[int64]bool{}
	for _, b := range batches {
		if b.BaseOffset() < gap && b.IsControl() {
			ended[b.ProducerID()] = true
		}
	}
	for _, producer := range p.copy.Producers() {
		first := producer.TxnStartOffset
		if first < 0 || ended[producer.ProducerID] {
			continue
		}
		records, err := g.peer.fetchAt(p, first, 1)
		if err != nil {
			return err
		}
		header, err := firstHeader(records)
		if err != nil {
			return err
		}
		if header == nil || header.BaseOffset() > first {
			return mirror.PurgedInFirstCopy(first)
		}
	}
	return nil
}
