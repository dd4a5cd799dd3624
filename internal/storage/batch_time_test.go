package storage

import "testing"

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
