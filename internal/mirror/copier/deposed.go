package copier

import (
	"math/rand/v2"
	"time"

	"github.com/chronik-stream/chronik/internal/mirror/source"
)

// leaderCheckInterval is how often a worker has any broker of the source confirm that its own broker still leads.
const leaderCheckInterval = 5 * time.Second

// leaderCheck finds a Kafka broker that has lost its controller. Such a broker does not learn of elections, and serves fetches
// as if its partitions were idle.
type leaderCheck struct {
	startedAt time.Time
	deposed   chan bool // nil unless a check has been started, and its result was not read
}

// checkLeader returns errMoved if a check has found a later leader. It does not block, because other brokers may hang.
func (w *worker) checkLeader(client *source.Client) error {
	c := &w.leaderCheck
	select {
	case deposed := <-c.deposed:
		c.deposed = nil
		if deposed {
			return errMoved
		}
	default:
	}
	if c.deposed != nil || time.Since(c.startedAt) < leaderCheckInterval {
		return nil
	}
	p := w.partitions[rand.IntN(len(w.partitions))] // a sample suffices, because a fenced broker loses all partitions
	if !p.verified {
		return nil
	}
	epoch, result := p.sourceEpoch, make(chan bool, 1)
	c.startedAt, c.deposed = time.Now(), result
	w.l.running.Go(func() {
		leaders, err := requestLeaders(w.ctx, client, []*partition{p})
		var at location
		if err == nil {
			at, err = leaders.locate(p)
		}
		if err != nil {
			w.l.m.o.Logger.Debug("cannot confirm the source's leader", "mirror", p.mirror, "topic", p.name, "partition", p.index, "error", err)
		}
		result <- at.broker != w.broker && at.epoch > max(epoch, 0)
	})
	return nil
}
