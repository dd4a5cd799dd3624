package health

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/wire"
)

func TestTheLastUncleanElectionHasItsEarliestRecordedTime(t *testing.T) {
	cluster := kfake.MustCluster(kfake.NumBrokers(3))
	defer cluster.Close()
	var responses atomic.Int32
	cluster.ControlKey(kmsg.DescribeCluster.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := &kmsg.DescribeClusterResponse{Version: req.GetVersion()}
		const lines = "t-0: node 1 was elected at 2025-01-01T00:00:00Z\nt-0: node 2 was elected at 2026-01-0%dT00:00:00Z"
		resp.UnknownTags.Set(wire.TagUncleanElections, fmt.Appendf(nil, lines, responses.Add(1)))
		return resp, nil, true
	})
	cl, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	got := UncleanElections(t.Context(), cl)
	if want := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC); len(got) != 1 || !got["t-0"].Equal(want) {
		t.Errorf("got %v, want t-0 at %v", got, want)
	}
}
