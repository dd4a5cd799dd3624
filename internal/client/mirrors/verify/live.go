package verify

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"math"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// maxKeys bounds the memory for the keys of a compacted partition, at about 100 bytes each.
const maxKeys = 2_000_000

type digest [2]uint64

// version is the latest committed record of a key. The zero value stands for none, or for a tombstone.
type version struct {
	offset  int64
	content uint64 // a hash, never 0
}

type liveKey struct {
	sides   [2]version
	changed bool // a side has a record after the range, so it may have compacted those in the range
}

// keySet has the keys whose digests are in a range. The range shrinks to keep the number of keys within a limit.
type keySet struct {
	low, high uint64
	limit     int
	keys      map[digest]liveKey
}

// compareLive returns the first difference between the live records of a compacted partition, or "". Each side
// compacts at its own time, so their batches may differ. It reads both sides once for every limit keys.
func (p pair) compareLive(ctx context.Context, limit int) (string, error) {
	// Records of an open transaction have replaced nothing yet.
	for _, read := range []reader{p.copied, p.source} {
		resp, err := read(ctx, p.from, true)
		if err != nil {
			return "", err
		}
		p.to = min(p.to, resp.GetLastStable())
	}
	for low := uint64(0); ; {
		set := &keySet{low: low, high: math.MaxUint64, limit: limit, keys: map[digest]liveKey{}}
		for side, read := range []reader{p.source, p.copied} {
			if err := p.scan(ctx, read, func(r *kgo.Record) { set.add(side, r, p.to) }); err != nil {
				return "", err
			}
		}
		if difference := set.difference(); difference != "" || set.high == math.MaxUint64 {
			return difference, nil
		}
		low = set.high + 1
	}
}

// scan visits the committed records of the range, and then the later ones that existed when the range was read.
func (p pair) scan(ctx context.Context, read reader, visit func(*kgo.Record)) error {
	decompressor := kgo.DefaultDecompressor()
	for offset, end, empty := p.from, p.to, 0; offset < end; {
		resp, err := read(ctx, offset, true)
		if err != nil {
			return err
		}
		if offset < p.to {
			end = max(end, resp.GetLastStable())
		}
		opts := kgo.ProcessFetchPartitionOpts{Offset: offset, IsolationLevel: kgo.ReadCommitted()}
		fetched, next := kgo.ProcessFetchPartition(opts, fetchResponse(resp), decompressor, nil)
		if fetched.Err != nil {
			return fmt.Errorf("at offset %d: %w", offset, fetched.Err)
		}
		for _, r := range fetched.Records {
			visit(r)
		}
		empty++
		if next > offset {
			offset, empty = next, 0
		} else if empty > maxEmptyReads {
			return fmt.Errorf("no records are returned at offset %d", offset)
		}
	}
	return nil
}

func fetchResponse(resp *adminv1.ReadSourceResponse) *kmsg.FetchResponseTopicPartition {
	p := &kmsg.FetchResponseTopicPartition{RecordBatches: resp.GetBatches()}
	for _, a := range resp.GetAborted() {
		p.AbortedTransactions = append(p.AbortedTransactions,
			kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: a.GetProducerId(), FirstOffset: a.GetFirstOffset()})
	}
	return p
}

func (s *keySet) add(side int, r *kgo.Record, to int64) {
	d := digestOf(r.Key)
	if r.Key == nil || d[0] < s.low || d[0] > s.high { // compaction removes records without a key
		return
	}
	k := s.keys[d]
	switch {
	case r.Offset >= to:
		k.changed = true
	case r.Value == nil:
		k.sides[side] = version{}
	default:
		k.sides[side] = version{r.Offset, contentOf(r)}
	}
	for s.keys[d] = k; len(s.keys) > s.limit && s.low < s.high; {
		s.high -= max(1, (s.high-s.low)/4)
		maps.DeleteFunc(s.keys, func(d digest, _ liveKey) bool { return d[0] > s.high })
	}
}

func (s *keySet) difference() (message string) {
	first := int64(math.MaxInt64)
	for _, k := range s.keys {
		source, copied := k.sides[0], k.sides[1]
		at := max(source.offset, copied.offset)
		if k.changed || source == copied || at >= first {
			continue
		}
		switch first = at; {
		case source.content != 0 && copied.content != 0 && source.offset == copied.offset:
			message = fmt.Sprintf("the live record at offset %d differs", at)
		case source.content != 0 && at == source.offset:
			message = fmt.Sprintf("the record at offset %d is live at the source, but not here", at)
		default:
			message = fmt.Sprintf("the record at offset %d is live here, but not at the source", at)
		}
	}
	return message
}

func digestOf(b []byte) digest {
	sum := sha256.Sum256(b)
	return digest{binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])}
}

func contentOf(r *kgo.Record) uint64 {
	b := binary.AppendVarint(nil, r.Timestamp.UnixMilli())
	field := func(value []byte) { b = append(binary.AppendVarint(b, int64(len(value))), value...) }
	field(r.Value)
	for _, h := range r.Headers {
		field([]byte(h.Key))
		field(h.Value)
	}
	return digestOf(b)[0] | 1
}
