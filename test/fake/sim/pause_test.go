package sim

import (
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// pauseCoordinator pauses a coordinator past its failover. Half of the time it is the one whose offset is polled.
//
// A node's goroutines cannot be frozen in a shared process, so the network holds all its traffic. The requests of
// clients are then delivered before the messages of its peers, which is the worst order after a real pause.
func (p *plan) pauseCoordinator(a *testcluster.Node) event {
	name := []string{group.Topic, group.Topic, metadata.TransactionStateTopic, metadata.ShareGroupStateTopic}[p.rng.IntN(4)]
	paused := time.Duration(500+p.rng.IntN(1400)) * time.Millisecond
	deaf := time.Duration(1+p.rng.IntN(2000)) * time.Millisecond
	if process := a.Node(); process != nil {
		if t := process.Image().TopicByName(name); t != nil {
			if leader := t.Partitions[coordinator.PartitionFor(p.w.PolledGroup(), int32(len(t.Partitions)))].Leader; leader != metadata.NoLeader {
				a = p.c.Node(leader)
			}
		}
	}
	host := a.Name
	hold := func(other string, d time.Duration) {
		p.c.Net.Between(host, other, vnet.Cut)
		time.AfterFunc(d, func() { p.c.Net.Between(host, other, vnet.Up) })
	}
	return event{fmt.Sprintf("pause %s, a coordinator of %s, for %v; it hears its peers %v later", host, name, paused, deaf), func() {
		hold(clientHost, paused)
		for _, n := range p.c.Nodes {
			if n != a {
				hold(n.Name, paused+deaf)
			}
		}
	}}
}
