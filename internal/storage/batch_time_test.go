package storage

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/record"
)

func TestBatchTimestampCrossesALongAbortedRunInSteps(t *testing.T) {
	l := newCleanable(t, LogOptions{SegmentBytes: 1 << 20}, CleanerOptions{})
	for sequence := range int32(2*maxSkippedBatches + 1) {
		l.transact(1, sequence, "a=1")
	}
	l.marker(1, false)
	expect := func(from int64, want string) {
		t.Helper()
		got := "a time"
		timestamp, found, err := l.BatchTimestamp(from, l.End())
		if !found {
			got = "no batch"
		} else if timestamp < 0 {
			got = "unknown"
		}
		if err != nil || got != want {
			t.Fatalf("from offset %d: got %s, %v; want %s", from, got, err, want)
		}
	}
	expect(1, "unknown")
	expect(5, "unknown")
	expect(1, "no batch")
	expect(0, "no batch")
	l.put("b=1")
	expect(0, "a time")

	// Without its marker, the transaction is open again.
	if err := l.TruncateTo(10); err != nil {
		t.Fatal(err)
	}
	expect(1, "a time")
}

func TestBatchTimestampReportsAFailedReadAfterAnEmptyBatch(t *testing.T) {
	l := newCleanable(t, LogOptions{SegmentBytes: 1 << 20}, CleanerOptions{})
	l.batch(func(b *record.Builder) { b.ProducerID, b.ProducerEpoch, b.BaseSequence = 1, 0, 0 }, "a=1")
	l.put("a=2")
	l.clean() // keeps the producer's last batch without its record
	if _, found, err := l.BatchTimestamp(0, 2); !found || err != nil {
		t.Fatalf("before the fault: found %t, %v", found, err)
	}
	corruptBatch(t, l.Log, 1)
	if _, found, err := l.BatchTimestamp(0, 2); err == nil {
		t.Errorf("found %t, without an error", found)
	}
}
