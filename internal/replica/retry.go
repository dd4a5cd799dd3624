package replica

import (
	"time"

	"github.com/chronik-stream/chronik/internal/storage"
)

// Bounds of the backoff between attempts to create a log. A full disk or a transient error must not keep a new
// partition offline until the next restart.
const (
	firstRetry = 100 * time.Millisecond
	lastRetry  = 30 * time.Second
)

// retry is Run's timer for the next attempt to open the logs in Manager.unopened. Its pause doubles, up to
// lastRetry, for as long as any of them remain.
type retry struct {
	due   <-chan time.Time // nil while the timer is stopped
	timer *time.Timer
	pause time.Duration
}

// arm starts the timer if it is stopped and left is set, which means that unopened logs remain. If none remain,
// arm stops the timer and resets the backoff.
func (r *retry) arm(left bool) {
	switch {
	case !left:
		r.stop()
		r.due, r.pause = nil, 0
	case r.due == nil:
		r.pause = min(max(2*r.pause, firstRetry), lastRetry)
		r.timer = time.NewTimer(r.pause)
		r.due = r.timer.C
	}
}

func (r *retry) stop() {
	if r.timer != nil {
		r.timer.Stop()
	}
}

// tryUnopened queues the partitions whose logs Run must try again to create, recover or replace.
func (m *Manager) tryUnopened() {
	for p := range m.unopened {
		m.mark(p)
	}
}

// notOpened takes a partition offline because its log could not be opened or created. If again is set, Run
// retries until it succeeds, and the error is logged unless the previous attempt had the same error.
func (m *Manager) notOpened(p *Partition, again bool, err error) {
	before := m.unopened[p]
	delete(m.unopened, p)
	if again {
		m.unopened[p] = err.Error()
		if before != err.Error() {
			m.opts.Logger.Error("cannot create partition log; the replica is offline until a retry succeeds",
				"topic", p.Topic, "partition", p.Index, "error", err,
				"advice", "check the free space and permissions of the data directory")
		}
	}
	p.fail(err)
}

// opened clears the failure, if any, of a partition whose log is now open. renew is set if a failed log was
// recovered or replaced.
func (m *Manager) opened(p *Partition, log *storage.Log, renew bool) {
	delete(m.unopened, p)
	p.mu.Lock()
	p.wasInSync = p.wasInSync && !renew // a recovered or replaced log may lack committed records
	failed := p.failed != nil
	p.clearFailureLocked()
	p.mu.Unlock()
	switch {
	case renew:
		m.renewed(p, log)
	case failed:
		m.opts.Logger.Info("opened partition log after retrying", "topic", p.Topic, "partition", p.Index)
	}
}

func (p *Partition) clearFailureLocked() {
	failed := p.failed != nil
	p.failed, p.corrupt, p.irreplaceable = nil, nil, false
	if failed && !p.want.deleted {
		v := *p.view.Load()
		v.err, v.offline = ErrNotLeader, false
		if p.want.leader == p.manager.opts.NodeID {
			v.err = ErrOpening
		}
		p.showLocked(&v)
	}
}
