package replica

import (
	"fmt"
	"time"
)

// ErrFrozen is the ErrNotLeader of a leader whose records were saved for a failback, which is about to discard them.
var ErrFrozen = fmt.Errorf("%w: it is about to be truncated for a failback", ErrNotLeader)

// freeze suspends the writes of producers in one leader epoch.
type freeze struct {
	epoch int32
	until time.Time
}

// Freeze makes the leader of an epoch reject producers for a time, and returns its log end offset. No record from that offset
// on is acknowledged meanwhile. A duration of 0 ends the freeze.
func (p *Partition) Freeze(epoch int32, d time.Duration) (end int64, _ error) {
	v := p.view.Load()
	if err := v.check(epoch); err != nil {
		return 0, err
	}
	p.freeze.Store(&freeze{epoch: v.epoch, until: time.Now().Add(d)})
	return v.log.End(), nil
}

func (p *Partition) frozen() bool {
	f := p.freeze.Load()
	if f == nil {
		return false
	}
	if f.epoch == p.view.Load().epoch && time.Now().Before(f.until) {
		return true
	}
	p.freeze.CompareAndSwap(f, nil) // later writes need no clock
	return false
}
