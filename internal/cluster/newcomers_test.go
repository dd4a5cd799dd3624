package cluster

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/rpc"
)

// slowNames is a network on which names take long to resolve, each as long as it says.
type slowNames struct {
	rpc.Network
	takes map[string]time.Duration
}

func (s slowNames) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(address)
	select {
	case <-time.After(s.takes[host]):
		return s.Network.DialContext(ctx, network, address)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// The first name server is down, so that names take 5 s, and one of the addresses leads nowhere.
func TestANodeWithSlowNamesJoins(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		w.startAll()
		w.awaitReady(3 * time.Second)
		w.nodes[3].crash()
		n := w.replace(3)
		n.adjust = func(o *Options) {
			o.ReplaceDisk, o.Join = true, []string{"gone:5001"}
			o.Network = slowNames{o.Network, map[string]time.Duration{"gone": time.Hour, "n1": 5 * time.Second, "n2": 5 * time.Second}}
		}
		n.start()
		w.awaitReady(25 * time.Second)
	})
}

// Heartbeats that are rare tell late that a node is well. It gets its vote all the same.
func TestNodesWithRareHeartbeatsVote(t *testing.T) {
	bubble(t, []int32{1}, func(t *testing.T, w *world) {
		rare := func(n *node) {
			adjust := n.adjust
			n.adjust = func(o *Options) {
				if adjust != nil {
					adjust(o)
				}
				o.Timing.Beat, o.Timing.Session = 5*time.Second, 15*time.Second
			}
			n.start()
		}
		rare(w.nodes[1])
		w.awaitReady(time.Second)
		topics := w.write()
		defer topics.end()
		rare(w.newcomer(2, 1, 1))
		rare(w.newcomer(3, 1, 1))
		w.awaitReady(30 * time.Second)
		w.awaitVoters(30*time.Second, 1, 2, 3)
	})
}
