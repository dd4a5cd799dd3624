package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/wire"
)

// linksTimeout bounds the wait for a node's links. A node that is starting accepts connections and does not
// respond.
const linksTimeout = 500 * time.Millisecond

// links asks every reachable node with which nodes it has lost contact. Only the two ends of a link know that
// it is broken.
func (s *Status) links(ctx context.Context, cl *kgo.Client) {
	ctx, cancel := context.WithTimeout(ctx, linksTimeout)
	defer cancel()
	lost := make([][]int32, len(s.Nodes))
	var all sync.WaitGroup
	for i, n := range s.Nodes {
		if n.reachable() && len(s.Nodes) > 1 {
			all.Go(func() { lost[i] = lostPeers(ctx, cl, n) })
		}
	}
	all.Wait()
	s.BrokenLinks = brokenLinks(s.Nodes, lost)
}

func (n Node) reachable() bool { return n.Addr != "-" && n.Unreached == "" }

// lostPeers returns the nodes with which n has lost contact; none if n does not respond.
func lostPeers(ctx context.Context, cl *kgo.Client, n Node) (peers []int32) {
	broker := cl.Broker(int(n.ID))
	if n.Fenced { // the client's metadata omits it
		direct, err := kgo.NewClient(slices.Concat(cl.Opts(), []kgo.Opt{kgo.SeedBrokers(n.Addr)})...)
		if err != nil {
			return nil
		}
		defer direct.Close()
		broker = direct.SeedBrokers()[0]
	}
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(wire.TagBrokenLinks, []byte{})
	resp, err := broker.Request(ctx, req)
	if err != nil {
		return nil
	}
	resp.(*kmsg.DescribeClusterResponse).UnknownTags.Each(func(tag uint32, ids []byte) {
		if tag == wire.TagBrokenLinks {
			peers = wire.NodeIDs(ids)
		}
	})
	return peers
}

// brokenLinks returns each link once, lower id first. lost holds the report of each node. A peer that this
// command cannot reach either is probably down, which is a separate problem.
func brokenLinks(nodes []Node, lost [][]int32) [][2]int32 {
	links := [][2]int32{}
	for i, n := range nodes {
		for _, peer := range nodes {
			if peer.reachable() && slices.Contains(lost[i], peer.ID) {
				links = append(links, [2]int32{min(n.ID, peer.ID), max(n.ID, peer.ID)})
			}
		}
	}
	slices.SortFunc(links, func(a, b [2]int32) int { return cmp.Or(cmp.Compare(a[0], b[0]), cmp.Compare(a[1], b[1])) })
	return slices.Compact(links)
}

func linkProblem(link [2]int32) string {
	return fmt.Sprintf("the link between node %d and node %d is down; check the network and firewall between their Raft ports", link[0], link[1])
}
