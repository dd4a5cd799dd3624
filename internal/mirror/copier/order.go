package copier

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/record"
)

// checkOrder returns ErrCorrupt if a gap at either end of the batches that continue a copy stems from a wrong base offset.
//
// No checksum covers that field, and Kafka trusts it. It skips a batch whose offset has fallen, and the next fetch would skip
// the records after a batch whose offset has risen. Either batch overlaps its neighbor, which this response lacks.
func (b *peer) checkOrder(p *partition, batches []record.Batch) error {
	if len(batches) == 0 {
		return nil
	}
	end := p.copy.End()
	if batches[0].BaseOffset() > end {
		copied, err := p.copy.LastHeader()
		if err != nil {
			return fmt.Errorf("cannot read the last copied batch here, to check a gap at the source: %w", err)
		}
		if copied != nil {
			if err := b.confirmGap(p, offsets{end, batches[0].BaseOffset()}, copied.BaseOffset(), copied.Length()); err != nil {
				return err
			}
		}
	}
	if len(batches) > 1 {
		end = batches[len(batches)-2].LastOffset() + 1
	}
	if last := batches[len(batches)-1]; last.BaseOffset() > end {
		return b.confirmGap(p, offsets{end, last.BaseOffset()}, end, len(last))
	}
	return nil
}

// confirmGap fetches a batch of a known size beside a gap, with the header of the next one. It returns ErrCorrupt if they
// overlap, or if one has records in the gap. A response ends with its segment, so the header can be missing.
func (b *peer) confirmGap(p *partition, gap offsets, offset int64, size int) error {
	records, err := b.fetchAt(p, offset, size+record.HeaderSize)
	if err != nil {
		return err
	}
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
