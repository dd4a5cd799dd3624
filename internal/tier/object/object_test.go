package object

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/record"
)

func data(offset, timestamp int64, size int) record.Batch {
	b := record.NewBuilder()
	b.Add(timestamp, nil, make([]byte, size))
	batch, _ := b.Build()
	batch.SetBaseOffset(offset)
	return batch
}

func marker(offset, producer int64, commit bool) record.Batch {
	b := record.NewMarker(producer, 0, record.Marker{Commit: commit}, 1)
	b.SetBaseOffset(offset)
	return b
}

func build(t testing.TB, base int64, aborted []record.AbortedTxn, batches ...record.Batch) ([]byte, *Index) {
	t.Helper()
	b := NewBuilder(base)
	for _, batch := range batches {
		if err := b.Add(batch); err != nil {
			t.Fatal(err)
		}
	}
	footer, info := b.Finish(aborted)
	p := append(slices.Concat(batches...), footer...)
	x, err := verify(p)
	if err != nil || x.Info != info {
		t.Fatalf("read %+v, %v; wrote %+v", x, err, info)
	}
	return p, x
}

func verify(p []byte) (*Index, error) {
	x, err := ReadIndex(bytes.NewReader(p), int64(len(p)))
	if err != nil {
		return nil, err
	}
	for _, c := range x.Chunks {
		for _, err := range c.Batches(p[c.Pos:][:c.Size]) {
			if err != nil {
				return nil, err
			}
		}
	}
	return x, nil
}

func TestChunksHoldWholeBatchesAndCoverGaps(t *testing.T) {
	misdated := data(40, 9, 10)
	misdated.SetMaxTimestamp(record.NoTimestamp)
	_, x := build(t, 10, nil, data(12, 5, 10), data(13, 4, 10), data(20, 7, 2*ChunkBytes), misdated)
	var got [][3]int64
	for _, c := range x.Chunks {
		got = append(got, [3]int64{c.Base, c.End, c.MaxTimestamp})
	}
	if want := [][3]int64{{10, 14, 5}, {14, 21, 7}, {21, 41, 9}}; !slices.Equal(got, want) {
		t.Errorf("chunks %v, want %v", got, want)
	}
	for offset, want := range map[int64]int{10: 0, 13: 0, 14: 1, 21: 2, 41: 3} {
		if got := x.Find(offset); got != want {
			t.Errorf("offset %d is in chunk %d, want %d", offset, got, want)
		}
	}
}

func TestAbortedTransactionsEndAtTheirMarkers(t *testing.T) {
	early, late := record.AbortedTxn{ProducerID: 1, First: 3}, record.AbortedTxn{ProducerID: 1, First: 14}
	_, x := build(t, 10, []record.AbortedTxn{late, early, late, {ProducerID: 2, First: 15}},
		data(10, 1, 1), marker(11, 1, false), data(12, 1, 1), marker(13, 1, true), data(14, 1, 1))
	for span, want := range map[[2]int64][]record.AbortedTxn{{10, 99}: {early, late}, {11, 12}: {early}, {12, 14}: nil, {14, 15}: {late}} {
		if got := x.AbortedIn(span[0], span[1]); !slices.Equal(got, want) {
			t.Errorf("offsets %v: %v, want %v", span, got, want)
		}
	}
}

func TestBuilderRejectsCorruptAndRepeatedBatches(t *testing.T) {
	b := NewBuilder(5)
	if err := b.Add(record.Empty(3, 6, 0)); err != nil {
		t.Fatalf("a batch that contains the base: %v", err)
	}
	flipped := data(7, 1, 1)
	flipped[len(flipped)-1] ^= 1
	for _, batch := range []record.Batch{flipped, data(6, 1, 1), record.Empty(6, 9, 0)} {
		if err := b.Add(batch); !errors.Is(err, record.ErrCorrupt) || b.End() != 7 {
			t.Errorf("error %v, end %d", err, b.End())
		}
	}
}

func TestEveryFlippedBitAndTruncationIsDetected(t *testing.T) {
	p, _ := build(t, 0, []record.AbortedTxn{{ProducerID: 1}}, data(0, 1, 5), marker(1, 1, false))
	for i := range p {
		if _, err := verify(p[:i]); !errors.Is(err, ErrCorrupt) {
			t.Errorf("truncated to %d bytes: %v", i, err)
		}
		for bit := range 8 {
			p[i] ^= 1 << bit
			if _, err := verify(p); !errors.Is(err, ErrCorrupt) {
				t.Errorf("bit %d of byte %d: %v", bit, i, err)
			}
			p[i] ^= 1 << bit
		}
	}
}

func FuzzObject(f *testing.F) {
	p, x := build(f, 0, []record.AbortedTxn{{ProducerID: 1}}, data(0, 1, 5), marker(1, 1, false))
	f.Add(p)
	f.Add(p[x.Size-x.FooterSize:])
	f.Fuzz(func(t *testing.T, p []byte) {
		_, _ = verify(p)
		p = slices.Clone(p)
		if at := len(p) - trailerSize + atCRC; at >= 0 { // let the fuzzer pass the checksum
			be.PutUint32(p[at:], Checksum(0, p[:at]))
		}
		if x, err := DecodeFooter(p); err == nil && !bytes.Equal(x.encode(), p) {
			t.Errorf("%+v does not encode to its source", x)
		}
	})
}
