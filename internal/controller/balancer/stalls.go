package balancer

import (
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/controller/planner"
	"github.com/chronik-stream/chronik/internal/metadata"
)

const seeStatus = "'chronik-server cluster status' shows the cause and the remedy"

// stall is why a move makes no progress, and what the operator can do.
type stall struct{ cause, remedy string }

// stalls has the names of the partitions with each stall.
type stalls map[stall][]string

func (s stalls) add(p partition, why stall) { s[why] = append(s[why], p.String()) }

var noLeader = stall{"there is no leader", seeStatus}

// addQueued records why a move cannot start, unless it only waits for its turn.
func (s stalls) addQueued(img *metadata.Image, p partition, m planner.Move, room headroom) {
	if p.Leader == metadata.NoLeader {
		s.add(p, noLeader)
		return
	}
	for _, node := range m.Added() {
		if why, found := nodeStall(img, p, node, cordon(node)); found {
			s.add(p, why)
		} else if !room.fits(node, m.Size) {
			s.add(p, stall{fmt.Sprintf("node %d has too little free disk space", node), "add space, delete data, or " + cordon(node)})
		}
	}
}

// addRunning records why a move in progress does not finish, unless it only needs time.
func (s stalls) addRunning(img *metadata.Image, p partition, lagging map[int32]bool) {
	if p.Leader == metadata.NoLeader {
		s.add(p, noLeader)
		return
	}
	copying := p.outOfSync(p.Adding)
	for _, node := range copying {
		avoid := cordon(node)
		if !p.Balancing { // cordoning does not cancel an operator's move
			avoid = "cancel the moves with 'chronik-server partition cancel'"
		}
		if why, found := nodeStall(img, p, node, avoid); found {
			s.add(p, why)
		} else if lagging[node] {
			s.add(p, stall{
				fmt.Sprintf("node %d is not catching up", node),
				"raise replica.copy.rate and any replication throttle above the write rate, " +
					"and check 'chronik-server cluster status' for corrupt logs and broken links",
			})
		}
	}
	if len(copying) > 0 {
		return
	}
	for _, node := range p.outOfSync(p.Target()) { // the min ISR needs one of the replicas that stay
		why, found := nodeStall(img, p, node, fmt.Sprintf("replace its replicas with 'chronik-server node drain %d'", node))
		if !found {
			why = stall{fmt.Sprintf("node %d is not in sync", node), seeStatus}
		}
		s.add(p, why)
	}
}

func (p partition) outOfSync(nodes []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(nodes), func(node int32) bool { return slices.Contains(p.ISR, node) })
}

// nodeStall returns why a node cannot replicate a partition. avoid is how to continue without the node.
func nodeStall(img *metadata.Image, p partition, node int32, avoid string) (why stall, found bool) {
	dir, _ := p.Directory(node)
	switch b := img.Broker(node); {
	case b == nil || !b.Active():
		return stall{fmt.Sprintf("node %d is down", node), "start the node, or " + avoid}, true
	case b.Offline(dir):
		return stall{fmt.Sprintf("a data directory of node %d is offline", node), seeStatus}, true
	case b.DiskProblem() != "":
		return stall{fmt.Sprintf("the disk of node %d is %s", node, b.DiskProblem()), "fix the disk, or " + avoid}, true
	}
	return stall{}, false
}

func cordon(node int32) string { return fmt.Sprintf("run 'chronik-server node cordon %d'", node) }

func (s stalls) lines() (lines []string) {
	for why, names := range s {
		lines = append(lines, fmt.Sprintf("%s, so these partitions cannot move: %s; %s", why.cause, some(names), why.remedy))
	}
	slices.Sort(lines)
	return lines
}
