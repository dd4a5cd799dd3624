//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/test/harness/operator"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// After an upgrade from 0.2.0, a new node gets nothing until an operator requests a rebalance.
func TestNothingMovesAfterAnUpgrade(t *testing.T) {
	latest, err := proctest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	r := &rolling{t: t, earlier: v020.binary(t), latest: latest}
	var cancel context.CancelFunc
	r.ctx, cancel = context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	if r.Cluster, err = proctest.New(proctest.Config{Bin: r.earlier, Dir: t.TempDir(), Nodes: 3}); err != nil {
		t.Fatal(err)
	}
	defer r.Kill()
	at := func(n *proctest.Node) string { return fmt.Sprintf("%s:%d", n.Host, n.RaftPort) }
	first, second, added := r.Nodes[0], r.Nodes[1], r.Nodes[2]
	first.As("standalone")
	r.start(first)
	k := r.client(nil)
	defer k.Close()
	r.adm = kadm.NewClient(k)
	if _, err := r.adm.CreateTopic(r.ctx, probed, 1, nil, probes); err != nil {
		t.Fatal(err)
	}
	if err := first.Stop(); err != nil {
		t.Fatal(err)
	}
	first.As("raft-cluster", "--raft-addr", at(first))
	r.start(first)
	second.As("raft-cluster", "--raft-addr", at(second), "--join", at(first))
	r.start(second)
	for _, n := range []*proctest.Node{second, first, nil} {
		r.advised("node", "drain", "1", "--yes")
		r.advised("node", "cordon", "1")
		r.advised("cluster", "balance")
		if n != nil {
			r.restart(n, latest)
		}
	}
	r.done("cluster", "upgrade")
	added.Use(latest)
	added.As("raft-cluster", "--raft-addr", at(added), "--join", at(first))
	r.start(added)

	// A join requests its rebalance in the entry that registers the node, so there is nothing to wait for.
	replicas := func() (counts []int32) {
		s, err := operator.Status(r.ctx, k)
		if err != nil || s.GetAuto() || !operator.Idle(s) {
			t.Fatalf("the balancer's status is %v, %v", s, err)
		}
		for _, n := range s.GetNodes() {
			counts = append(counts, n.GetReplicas())
		}
		return counts
	}
	if got := replicas(); got[0] != probed || got[1]+got[2] != 0 {
		t.Errorf("after the upgrade, the nodes have %v replicas", got)
	}
	r.done("cluster", "balance", "--timeout", "2m")
	if got := replicas(); got[1] == 0 || got[2] == 0 {
		t.Errorf("after a rebalance, the nodes have %v replicas", got)
	}
	r.probe("after the rebalance")
}
