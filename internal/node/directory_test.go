package node

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// A single node refuses the directory of a member of a cluster.
func TestTheClusterOfADirectory(t *testing.T) {
	for _, c := range []struct {
		name     string
		founders []int32
		mode     config.Mode
		want     string // "" if it may start
	}{
		{"fresh, single", nil, config.Standalone, ""},
		{"fresh, cluster", nil, config.RaftCluster, ""},
		{"single again", []int32{1}, config.Standalone, ""},
		{"single node's for a cluster", []int32{1}, config.RaftCluster, ""},
		{"cluster again", []int32{1, 2, 3}, config.RaftCluster, ""},
		{"cluster's for a single node", []int32{1, 2, 3}, config.Standalone, "bootstrapped with 2, 3; start it with 'chronik-server raft-cluster'"},
	} {
		d := &dataDirectory{path: "data"}
		for _, id := range c.founders {
			d.meta.ClusterID = "some"
			d.meta.InitialVoters = append(d.meta.InitialVoters, datadir.InitialVoter{NodeID: id})
		}
		err := d.checkCluster(1, c.mode)
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
