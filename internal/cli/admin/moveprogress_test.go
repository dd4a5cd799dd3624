package admin

import (
	"strings"
	"testing"
	"time"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestProgressShowsRateTimeLeftAndEachReasonOnce(t *testing.T) {
	var out strings.Builder
	bar, now := newProgressBar(&out, false), time.Now()
	paused := []string{"node 3 is down"}
	for _, w := range []*clusterv1.BalanceStatus_Work{
		{Planning: true},
		{Partitions: 4, Bytes: 400 << 20},
		{Partitions: 3, Bytes: 300 << 20},
		{Partitions: 3, Bytes: 300 << 20, Waiting: paused},
		{Partitions: 5, Bytes: 900 << 20, Waiting: paused}, // a new plan
	} {
		bar.update(w, 10<<20, now)
		now = now.Add(logProgressEvery)
	}
	const want = `copy rate: at most 10.0 MiB/s per node (replica.copy.rate=10485760)
[..........] 0 B of 400.0 MiB, 4 partitions to go
[##........] 100.0 MiB of 400.0 MiB, 10.0 MiB/s, 30s left, 3 partitions to go
waiting: node 3 is down
[##........] 100.0 MiB of 400.0 MiB, 3 partitions to go
[#.........] 100.0 MiB of 1000.0 MiB, 5 partitions to go
`
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}

func TestProgressOmitsAnUnknownSize(t *testing.T) {
	var out strings.Builder
	bar := newProgressBar(&out, false)
	bar.update(&clusterv1.BalanceStatus_Work{Partitions: 2, InProgress: 1}, 0, time.Now())
	if got := out.String() + bar.summary(); got != "[..........] 2 partitions to go\n2 partitions to go, 1 in progress" {
		t.Error(got)
	}
}
