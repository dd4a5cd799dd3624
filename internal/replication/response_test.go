package replication

import (
	"math"
	"testing"

	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

func TestManyRecordsAreAlignedAsInTheirFile(t *testing.T) {
	cases := []struct {
		bytes    uint32
		position int64
		begin    int
	}{
		{streamBuffer, 3*cacheLine + 5, 5},
		{100, 7, streamBuffer + 5}, // few follow without a gap
		{0, 9, streamBuffer + 105},
		{streamBuffer, 0, streamBuffer + 2*cacheLine}, // as from a leader that tells no position
		{streamBuffer, -1, 2*streamBuffer + 3*cacheLine - 1},
		{streamBuffer, math.MinInt64, 3*streamBuffer + 3*cacheLine},
	}
	var a response
	for _, c := range cases {
		a.message.Partitions = append(a.message.Partitions, &replicav1.Records_Partition{Bytes: c.bytes, Position: c.position})
	}
	if size := a.layOut(); size != 4*streamBuffer+3*cacheLine || a.bytes != 4*streamBuffer+100 {
		t.Errorf("%d bytes in a buffer of %d", a.bytes, size)
	}
	for i, c := range cases {
		if p := a.parts[i]; p.begin != c.begin || p.end != c.begin+int(c.bytes) {
			t.Errorf("partition %d lies from %d to %d, want %d bytes from %d", i, p.begin, p.end, c.bytes, c.begin)
		}
	}
}
