package copier

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/record"
)

// probe is a fetch of a batch beside a gap, with the header of the next one.
type probe struct {
	gap    offsets
	offset int64
	size   int
}

// probesOf returns the probes for the gaps at either end of the batches that continue a copy.
func probesOf(p *partition, batches []record.Batch) (probes []probe, _ error) {
	p.mu.Lock()
	firstCopy := p.progress.FirstCopy()
	p.mu.Unlock()
	if len(batches) == 0 || firstCopy && p.replica.Config().Compacted() { // nearly every response would take three fetches
		return nil, nil
	}
	end := p.copy.End()
	if batches[0].BaseOffset() > end {
		copied, err := p.copy.LastHeader()
		if err != nil {
			return nil, fmt.Errorf("cannot read the last copied batch here, to check a gap at the source: %w", err)
		}
		if copied != nil {
			probes = append(probes, probe{offsets{end, batches[0].BaseOffset()}, copied.BaseOffset(), copied.Length() + record.HeaderSize})
		}
	}
	if len(batches) > 1 {
		end = batches[len(batches)-2].LastOffset() + 1
	}
	if last := batches[len(batches)-1]; last.BaseOffset() > end {
		probes = append(probes, probe{offsets{end, last.BaseOffset()}, end, len(last) + record.HeaderSize})
	}
	return probes, nil
}

// checkOrder returns ErrCorrupt if a gap at either end of the batches that continue a copy stems from a wrong base offset.
//
// No checksum covers that field, and Kafka trusts it. It skips a batch whose offset has fallen, and the next fetch would skip
// the records after a batch whose offset has risen. Either batch overlaps its neighbor, which this response lacks.
func (g *gapCheck) checkOrder(p *partition, batches []record.Batch) error {
	probes, err := probesOf(p, batches)
	if err != nil {
		return err
	}
	for _, pr := range probes {
		if g.confirmed()[partitionProbe{p, pr}] {
			continue
		}
		records, err := g.peer.fetchAt(p, pr.offset, pr.size)
		if err == nil {
			err = confirmGap(pr.gap, records)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

type partitionProbe struct {
	p *partition
	probe
}

// confirmTogether returns the probes of a response that have passed in shared fetches. With a round trip for each, hundreds of
// compacted partitions would stall the other topics for a minute. The caller repeats the others, and reports their errors.
func (w *worker) confirmTogether(asked []*partition, resp *fetchResponse) map[partitionProbe]bool {
	var rounds [2][]partitionProbe // a fetch names a partition only once
	for _, p := range asked {
		if r := resp.partitions[p.atSource()]; r != nil && r.ErrorCode == 0 {
			log := p.copy.State()
			batches, _ := p.response(r, r == resp.first).Batches(log.Start, log.End)
			probes, _ := probesOf(p, batches)
			for i, pr := range probes {
				rounds[i] = append(rounds[i], partitionProbe{p, pr})
			}
		}
	}
	confirmed, limit := map[partitionProbe]bool{}, min(w.sizeLimit(), w.allowance)
	for _, rest := range rounds {
		for len(rest) > 1 {
			n, size := 1, rest[0].size
			for ; n < len(rest) && size+rest[n].size <= limit; n++ {
				size += rest[n].size
			}
			if n > 1 && w.confirm(rest[:n], confirmed) != nil {
				return confirmed
			}
			rest = rest[n:]
		}
	}
	return confirmed
}

// confirm fetches probes of different partitions, and adds those that pass to confirmed.
func (b *peer) confirm(probes []partitionProbe, confirmed map[partitionProbe]bool) error {
	req := newFetchRequest(0)
	for _, pr := range probes {
		req.add(pr.p, pr.offset, pr.size)
		req.MaxBytes += int32(pr.size)
	}
	resp, err := b.exchange(req)
	if err != nil {
		return err
	}
	for _, pr := range probes {
		r := resp.partitions[pr.p.atSource()]
		if r == nil || r.ErrorCode != 0 || len(r.RecordBatches) == 0 {
			continue
		}
		hadRoom := resp.bytes-len(r.RecordBatches)+pr.size <= int(req.MaxBytes) // otherwise the header may be cut off
		confirmed[pr] = hadRoom && confirmGap(pr.gap, r.RecordBatches) == nil
	}
	return nil
}

// confirmGap returns ErrCorrupt if the batches of a probe overlap, or if one has records in the gap. A response ends with
// its segment, so the header can be missing.
func confirmGap(gap offsets, records []byte) error {
	for next := int64(0); len(records) >= record.HeaderSize; {
		header := record.Batch(records)
		base := header.BaseOffset()
		hidden := gap.from <= base && base < gap.to && header.Count() != 0 // Chronik omits empty batches at the start of a response
		if base < next || hidden {
			return fmt.Errorf("%w: a batch with a wrong offset hides offsets %d to %d", mirror.ErrCorrupt, gap.from, gap.to-1)
		}
		next, records = header.LastOffset()+1, records[min(max(header.Length(), record.HeaderSize), len(records)):]
	}
	return nil
}

// fetchAt returns the source's records from an offset on, or none if it has expired. The first batch may exceed the size.
func (b *peer) fetchAt(p *partition, offset int64, size int) ([]byte, error) {
	req := newFetchRequest(0)
	req.MaxBytes = int32(size)
	req.add(p, offset, size)
	resp, err := b.exchange(req)
	if err != nil {
		return nil, err
	}
	switch r := resp.partitions[p.atSource()]; {
	case r == nil:
		return nil, errOmitted
	case r.ErrorCode == kerr.OffsetOutOfRange.Code:
		return nil, nil
	default:
		return r.RecordBatches, kerr.ErrorForCode(r.ErrorCode)
	}
}
