package replica

import (
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/storage"
)

// Problems implements problem.Source.
func (m *Manager) Problems() (problems []problem.Problem) {
	for _, peer := range m.BrokenLinks() {
		problems = append(problems, problem.BrokenLink(m.opts.NodeID, peer))
	}
	for _, p := range m.all() {
		problems = p.appendProblems(problems)
	}
	return problems
}

func (p *Partition) appendProblems(problems []problem.Problem) []problem.Problem {
	if errors.Is(p.failure(), ErrDirectoryOffline) {
		offline := problem.OfflineLog(p.Topic, p.Index)
		offline.Message = fmt.Sprintf("with a replica in an offline data directory of node %d", p.manager.opts.NodeID)
		problems = append(problems, offline)
	} else if p.Offline() {
		problems = append(problems, p.byRole(p.offlineProblem(), "with an offline replica"))
	}
	if waits, err := p.awaitsStore(); waits {
		offline := problem.OfflineLog(p.Topic, p.Index)
		offline.Message = "offline because the leader lacks uploaded records and waits for the object store; restore access to the store"
		if err != nil {
			offline.Detail = err.Error()
		}
		problems = append(problems, offline)
	}
	if p.Unreadable() != nil {
		problems = append(problems, p.byRole(problem.UnreadableRecords(p.Topic, p.Index), "with unreadable records"))
	}
	if t, ok := p.OverdueTransaction(); ok {
		problems = append(problems, problem.OverdueTransaction(p.Topic, p.Index, t.First, t.Age))
	}
	return problems
}

func (p *Partition) offlineProblem() problem.Problem {
	offline := problem.OfflineLog(p.Topic, p.Index)
	if errors.Is(p.view.Load().err, storage.ErrIncomplete) {
		offline.Message = fmt.Sprintf("offline because node %d has lost records in its write-ahead log, or has an older copy of a disk; "+
			"stop that node and run 'chronik-server repair-log DATA-DIR' to list the offsets", p.manager.opts.NodeID)
		if state := p.manager.img.Load().Partition(p.TopicID, p.Index); state != nil && len(state.Replicas) > 1 {
			offline.Message += "; if another replica has them, elect it with 'chronik-server partition elect --unclean' instead of accepting the loss"
		}
	}
	return offline
}

// byRole returns the problem ofLeader unchanged if this broker leads the partition. Otherwise it replaces the
// problem's message with ofFollower and a reference to this node's log.
func (p *Partition) byRole(ofLeader problem.Problem, ofFollower string) problem.Problem {
	self := p.manager.opts.NodeID
	if state := p.manager.img.Load().Partition(p.TopicID, p.Index); state == nil || state.Leader != self {
		ofLeader.Message = fmt.Sprintf("%s on node %d; see that node's log", ofFollower, self)
	}
	return ofLeader
}
