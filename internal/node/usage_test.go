package node

import (
	"testing"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestDiskUsageIsUnknownUntilTheLogsAreOpen(t *testing.T) {
	if usage, err := new(Node).diskUsage(nil); err == nil {
		t.Errorf("a node that has not opened its logs reports %v", usage)
	}
	err := runUntilReady(t, settings(t), func(n *Node) {
		usage, err := n.diskUsage(&clusterv1.DiskUsageRequest{})
		if err != nil || usage.GetVolume().GetCapacity() == 0 {
			t.Errorf("a ready node reports %v, %v", usage, err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}
