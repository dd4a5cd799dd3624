package replica

import "slices"

// Tenure is a period in which this broker does not lose the leadership of a partition. It can span several leader epochs.
// Between two tenures the log may be truncated, and other records may take the same offsets. A writer therefore takes
// the tenure before it appends, and waits for the acknowledgment through it.
type Tenure struct {
	partition *Partition
	number    uint32
}

// Tenure returns the current tenure, or the next one if this broker is not the leader.
func (p *Partition) Tenure() Tenure { return Tenure{p, p.tenure.Load()} }

func (t Tenure) ended() bool { return t.partition.tenure.Load() != t.number }

// Acknowledged reports whether all records below target are acknowledged, in the sense of Await.
func (t Tenure) Acknowledged(target int64, all bool) bool {
	v := t.partition.view.Load()
	return v.err == nil && t.partition.reached(v, target, all) && !t.ended() // in this order, because the tenure may end meanwhile
}

// Await reports whether all records below target are acknowledged. If they are not, it registers w, or calls
// w.Reached with an error if the tenure has ended or this broker cannot serve the partition as leader. If all is set
// (acks=all), records are acknowledged once they are below the high watermark. Otherwise it is enough that this replica
// has flushed them, or with write.caching has appended them.
//
// During a reassignment, acks=1 also waits for the high watermark, unless the ISR is below its minimum size. A
// partition with one replica promises the same durability for acks=1 as for acks=all, and the reassignment may
// elect a leader that has only the records below the high watermark.
func (t Tenure) Await(target int64, all bool, w Waiter) bool {
	if t.Acknowledged(target, all) {
		return true
	}
	p := t.partition
	p.mu.Lock()
	if t.Acknowledged(target, all) {
		p.mu.Unlock()
		return true
	}
	if err := t.failure(); err != nil {
		p.mu.Unlock()
		w.Reached(p, target, err)
		return false
	}
	p.waiters = append(p.waiters, registered{w, target, all})
	p.mu.Unlock()
	return false
}

// failure returns why no more records of the tenure can be acknowledged, or nil.
func (t Tenure) failure() error {
	if err := t.partition.view.Load().err; err != nil && err != ErrOpening {
		return err
	}
	if t.ended() {
		return ErrNotLeader
	}
	return nil
}

func (p *Partition) reached(v *view, target int64, all bool) bool {
	return target <= p.hw.Load() || !all && !v.acksOneWaitsForISR() && (v.caching || target <= v.log.Flushed())
}

// Cancel removes the registrations of w and returns how many there were.
func (p *Partition) Cancel(w Waiter) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := len(p.waiters)
	p.waiters = slices.DeleteFunc(p.waiters, func(r registered) bool { return r.waiter == w })
	return before - len(p.waiters)
}
