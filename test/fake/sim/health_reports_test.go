package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// Only a node's own report has its free disk space. Node 3 is a dedicated controller, and the client knows node 1.
func TestClusterStatusCollectsEveryReport(t *testing.T) {
	testcluster.SkipShort(t)
	for name, tc := range map[string]struct {
		node     int32
		isolated bool
	}{
		"a dedicated controller":  {node: 3},
		"a node without a quorum": {node: 1, isolated: true},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c := testcluster.New(t, testcluster.Options{Nodes: 3, Rand: rand.New(rand.NewPCG(1, 1))})
				defer c.Close()
				c.Node(3).Properties = map[string]string{"process.roles": "controller"}
				ctx, cancel := withTimeout(time.Hour)
				defer cancel()
				seed := kgo.SeedBrokers(c.Node(1).Addr())
				q := &jobQueue{t, ctx, c, c.Client(clientHost, seed)}
				defer q.k.Close()
				q.grow()
				q.awaitHealthy()
				q.create(jobs, []int32{1})
				if tc.isolated {
					for _, peer := range c.Nodes[1:] {
						c.Net.Between(c.Node(1).Name, peer.Name, vnet.Cut)
					}
				}
				c.Node(tc.node).Disk().SetUsage(100<<30, 2<<30)

				wait.For(t, "the node's report", func() error {
					q.k = c.Client(clientHost, seed) // like a command, it has not discovered the brokers yet
					defer q.k.Close()
					status, err := q.status()
					if err != nil {
						return err
					}
					got := strings.Join(status.Problems, "; ")
					if !strings.Contains(got, fmt.Sprintf("on node %d, the disk", tc.node)) || strings.Contains(got, "did not report") {
						return fmt.Errorf("problems: %s", got)
					}
					return nil
				})
			})
		})
	}
}
