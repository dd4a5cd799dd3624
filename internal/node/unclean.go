package node

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/wire"
)

// uncleanElections remembers the partitions that got a leader which may lack acknowledged records, since the start of this node.
type uncleanElections struct {
	clock clock.Clock

	// restored has the leaders that were elected during a restore, which read the missing records from the backup. Their
	// recovery can last until after the partition has opened. Only OnImage uses the map.
	restored map[partitionID]int32

	mu   sync.Mutex
	list []uncleanElection // the newest last
}

type partitionID struct {
	topic metadata.ID
	index int32
}

type uncleanElection struct {
	partition string
	leader    int32
	at        time.Time
	over      bool // the partition has recovered since
}

// OnImage implements metadata.Subscriber.
func (u *uncleanElections) OnImage(img *metadata.Image, d *metadata.Delta) {
	for _, td := range d.Topics() {
		t := img.TopicByID(td.ID)
		for p := range td.Partitions(t) {
			id := partitionID{t.ID, p.Index}
			if leader, found := u.restored[id]; p.Recovering && (p.Restoring || found && leader == p.Leader) {
				u.restored[id] = p.Leader
				continue
			}
			delete(u.restored, id)
			// An unclean election leaves an ISR of one. A recovery that open transactions extend is no further election.
			if len(p.Replicas) > 1 && (!p.Recovering || len(p.ISR) == 1) {
				u.note(fmt.Sprintf("%s-%d", t.Name, p.Index), p.Leader, p.Recovering)
			}
		}
	}
}

// note takes account of a partition's state. If its leader may lack records, that is told, unless it was: then it leads on, perhaps after a restart.
func (u *uncleanElections) note(partition string, leader int32, recovering bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	last := len(u.list) - 1
	for ; last >= 0 && u.list[last].partition != partition; last-- {
	}
	if !recovering {
		if last >= 0 {
			u.list[last].over = true
		}
		return
	}
	if leader == metadata.NoLeader || last >= 0 && u.list[last].leader == leader && !u.list[last].over {
		return
	}
	u.list = append(u.list, uncleanElection{partition: partition, leader: leader, at: time.UnixMilli(u.clock.NowMillis()).UTC()})
	if len(u.list) > wire.MaxUncleanElections {
		u.list = slices.Delete(u.list, 0, 1)
	}
}

// texts describes each election in a line.
func (u *uncleanElections) texts() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	lines := make([]string, 0, len(u.list))
	for _, e := range u.list {
		lines = append(lines, fmt.Sprintf("%s: node %d was elected at %s", e.partition, e.leader, e.at.Format(time.RFC3339)))
	}
	return lines
}
