package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/raftrpc"
	"github.com/chronik-stream/chronik/internal/raftstore"
)

// A slow disk must only slow a node down. A write to the metadata log is late once it has been pending for
// Timing.StorageStall. Three rules apply:
//   - A leader steps down over a late write to the metadata log only if the other voters can do without it.
//     While the write is still pending, a majority of all voters must complete a write to their own disks. So a
//     sole voter waits for its disk, and so do three voters on equally slow volumes.
//   - A follower that is busy writing does not look dead to the leader, because raftrpc's gate responds to
//     heartbeats for it.
//   - The election timeout grows with the time that votes take to become durable (timeouts.go).

const (
	// stopWait is how long a stopping Raft instance waits for a late write.
	stopWait = 2 * time.Second
	// probeRetry is the pause between probes of a voter that does not respond.
	probeRetry = 50 * time.Millisecond
	// stepDownMemory is how long a step-down caused by a slow disk increases maxStall.
	stepDownMemory = 10 * time.Minute
	// maxGrowth is how many times maxStall and the election timeout may double.
	maxGrowth = 6
)

// lateWrites holds the last late write that the store has reported.
type lateWrites struct {
	mu     sync.Mutex
	latest *raftstore.LateWrite
	token  chan struct{} // signals that latest has changed
}

// add records a late write. It does not block.
func (l *lateWrites) add(w *raftstore.LateWrite) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.latest = w
	chans.Signal(l.token)
}

// current returns the late write that has not returned yet; nil if there is none.
func (l *lateWrites) current() *raftstore.LateWrite {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.latest == nil {
		return nil
	}
	select {
	case <-l.latest.Done:
		return nil
	default:
		return l.latest
	}
}

// hungFor returns how long the current write has been pending, once that exceeds half of DiskStall and the disk
// may be hung. Otherwise it returns 0.
func (m *member) hungFor() time.Duration {
	if w := m.late.current(); w != nil && time.Since(w.Since) > m.opts.Timing.DiskStall/2 {
		return time.Since(w.Since)
	}
	return 0
}

// watchLateWrites abandons a late write when awaitLateWrite decides so, which makes a leader step down. It runs
// until Raft has stopped.
func (m *member) watchLateWrites(inst *instance) {
	for {
		select {
		case <-inst.stopped:
			return
		case <-m.late.token:
			w := m.late.current()
			if w == nil {
				continue
			}
			giveUp, successor := m.awaitLateWrite(inst, w)
			if !giveUp {
				continue
			}
			w.GiveUp()
			if successor != "" {
				// Without a successor the followers would notice the loss only after their
				// timeouts, and might then split their votes.
				if err := inst.rpc.TransferLeadership(successor); err != nil {
					m.log.Debug("cannot transfer Raft leadership to successor", "address", successor, "error", err)
				}
			}
		}
	}
}

// awaitLateWrite waits until a late write completes or must be abandoned. In the second case, successor is the
// voter that should lead next, if there is one.
func (m *member) awaitLateWrite(inst *instance, w *raftstore.LateWrite) (giveUp bool, successor raft.ServerAddress) {
	ctx, cancel := context.WithCancel(inst.ctx)
	defer cancel()
	var others <-chan fasterVoters
	if inst.raft.State() == raft.Leader { // only a leader needs to step down; a majority can commit without a slow follower
		others = m.probeVoters(ctx, inst)
	}
	var deadline <-chan time.Time
	for {
		select {
		case <-w.Done:
			return false, ""
		case <-inst.ctx.Done():
			select {
			case <-w.Done:
				return false, ""
			case <-time.After(stopWait):
				return true, ""
			}
		case r := <-others:
			// Wait at least ten times the latency of the slowest probe, because a write to the log takes
			// several flushes and may queue behind another write.
			deadline = time.After(max(m.maxStall(), 10*r.slowest) - time.Since(w.Since))
			successor = r.first
		case <-deadline:
			m.stepDowns++
			m.lastStepDown = time.Now()
			return true, successor
		}
	}
}

// maxStall returns how long a leader waits for its own disk, at least, before it steps down. It doubles with
// every recent step-down after the first. Otherwise intermittently slow disks would pass the leadership around
// forever.
func (m *member) maxStall() time.Duration {
	if time.Since(m.lastStepDown) > stepDownMemory {
		m.stepDowns = 0
	}
	return m.opts.Timing.StorageStall << min(max(m.stepDowns-1, 0), maxGrowth)
}

// fasterVoters describes a majority of voters, without this node, that have written to
// their disks while this node's write is late.
type fasterVoters struct {
	first   raft.ServerAddress // the voter that responded first
	slowest time.Duration      // the latency of the slowest probe
}

// probeVoters makes the other voters write to their disks concurrently, and sends a result when a majority of
// all voters has done so. It never sends if the other voters are too few for that. Its goroutines exit when ctx
// is done.
func (m *member) probeVoters(ctx context.Context, inst *instance) <-chan fasterVoters {
	others := map[int32]raft.ServerAddress{}
	voters := 0
	for _, s := range inst.configuration().Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if node, err := raftrpc.ParseServerID(s.ID); err == nil && node != m.opts.NodeID {
			others[node] = s.Address
		}
	}
	result := make(chan fasterVoters, 1)
	majority := voters/2 + 1
	if len(others) < majority {
		return result
	}
	responses := make(chan fasterVoters, len(others))
	for node, address := range others {
		inst.work.Go(func() {
			for ctx.Err() == nil {
				start := time.Now()
				err := m.probe(ctx, node)
				// A node whose release lacks Probe is considered healthy.
				if err == nil || status.Code(err) == codes.Unimplemented {
					responses <- fasterVoters{address, time.Since(start)}
					return
				}
				_ = clock.Sleep(ctx, probeRetry)
			}
		})
	}
	inst.work.Go(func() {
		var all fasterVoters
		for range majority {
			select {
			case r := <-responses:
				if all.first == "" {
					all.first = r.first
				}
				all.slowest = max(all.slowest, r.slowest)
			case <-ctx.Done():
				return
			}
		}
		result <- all
	})
	return result
}

// reload lets change modify the configuration of a running Raft, and applies it if change returns true.
func (i *instance) reload(change func(*raft.ReloadableConfig) bool) error {
	i.reloadMu.Lock()
	defer i.reloadMu.Unlock()
	c := i.raft.ReloadableConfig()
	if !change(&c) {
		return nil
	}
	return i.raft.ReloadConfig(c)
}
