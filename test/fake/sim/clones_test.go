package sim

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// clonePrefix begins the host name of every clone.
const clonePrefix = "clone"

// clones are the copies of nodes in a schedule.
type clones struct {
	made  int                 // so that each has its own hosts
	nodes []*testcluster.Node // of the last event
}

// clone starts a copy of a node or of the cluster beside the original, or restarts the last copy, as a supervisor does.
func (p *plan) clone(a *testcluster.Node) event {
	switch kind := p.rng.IntN(3); {
	case kind == 0 && len(p.clones.nodes) > 0:
		return event{"restart the clones", p.restartClones}
	case kind == 1 && (p.older == nil || p.older.node.Ready()):
		return event{"restore drill: clone all nodes", func() { p.startClones(p.c.Clone) }}
	case a.Ready() && p.damaged[a].IsZero():
		return event{"clone " + a.Name, func() { p.cloneOne(a) }}
	}
	return event{"nothing", func() {}}
}

func (p *plan) startClones(create func(prefix string) []*testcluster.Node) {
	for _, n := range p.clones.nodes {
		n.Kill()
	}
	p.clones.made++
	p.clones.nodes = create(fmt.Sprint(clonePrefix, p.clones.made, "-"))
	p.restartClones()
}

// restartClones also has clones that serve delete the topics of the workload, which only they may lose.
func (p *plan) restartClones() {
	for _, n := range p.clones.nodes {
		n.Kill()
		n.Start()
	}
	time.Sleep(time.Second)
	for _, n := range p.clones.nodes {
		if !n.Ready() {
			continue
		}
		req := kmsg.NewPtrDeleteTopicsRequest()
		for _, name := range p.w.DataTopics() {
			req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &name})
		}
		k := p.c.Client(clientHost, kgo.SeedBrokers(n.Addr()))
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		_, _ = k.SeedBrokers()[0].Request(ctx, req)
		cancel()
		k.Close()
	}
}

// cloneOne starts a clone with the peers of its original. That one has to be alive and reachable for a moment: a clone
// of a node that is down is a restored backup, and takes its place by right.
func (p *plan) cloneOne(a *testcluster.Node) {
	a.HealRaft()
	a.HealDisk()
	p.c.Heal()
	time.Sleep(time.Second)
	if !p.servesPeers(a) {
		return
	}
	p.startClones(func(prefix string) []*testcluster.Node {
		clone := a.Clone(prefix + a.Name)
		if p.rng.IntN(2) == 0 { // then only the other nodes can tell
			for _, n := range p.c.Nodes {
				if n != a && n.Ready() && p.damaged[n].IsZero() && p.servesPeers(n) {
					n.HealRaft()
					p.c.Net.Between(a.Name, clone.Name, vnet.Refuse)
				}
			}
		}
		return []*testcluster.Node{clone}
	})
}

// servesPeers reports whether a node's Raft port is open. A node whose metadata log has failed closes that port at once, but
// ends only after its requests.
func (p *plan) servesPeers(n *testcluster.Node) bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	conn, err := p.c.Net.Host(clientHost).DialContext(ctx, "tcp", n.RaftAddr())
	if err != nil {
		return false
	}
	_ = conn.Close()
	return true
}

// unchangedByClones checks that no clone is registered in the image of an original node. The other invariants and the
// workload notice the entries and the deleted topics of a clone.
func unchangedByClones(t *testing.T, n *testcluster.Node, img *metadata.Image) {
	t.Helper()
	for _, b := range img.Brokers() {
		if strings.HasPrefix(b.RaftAddr, clonePrefix) {
			t.Errorf("%s: node %d is registered at %s at index %d", n.Name, b.ID, b.RaftAddr, img.Index())
		}
	}
}
