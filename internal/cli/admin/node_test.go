package admin

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestADrainLastsWhileItsNodeKeepsLogs(t *testing.T) {
	for _, kept := range []int64{0, 100} {
		s := &clusterv1.BalanceStatus{Nodes: []*clusterv1.BalanceStatus_Node{{
			Id: 3, State: clusterv1.AdminState(metadata.NodeDraining), Volume: &clusterv1.DiskUsageResponse_Volume{LogBytes: kept},
		}}}
		if done, err := drained(s, []int32{3}, metadata.NodeDraining); err != nil || done != (kept == 0) || working(s) == done {
			t.Errorf("with %d bytes, the drain is done: %t, %v; in progress: %t", kept, done, err, working(s))
		}
	}
}
