package txn

import (
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// change builds the result of an event about one transactional id. The shard applies records only after the event, so
// change tracks the state between the event's requests.
type change struct {
	m     *Machine
	id    string
	md    *Metadata // nil: the id does not exist
	dirty bool      // md has no record yet
	res   coordinator.Result

	restored bool // md is from the source of a cluster restore
}

func (m *Machine) change(now coordinator.Now, id string) *change {
	m.now = now
	c := &change{m: m, id: id, res: coordinator.Result{Key: id}}
	if e := m.ids[id]; e != nil {
		c.md, c.restored = &e.md, e.restored
	}
	return c
}

// decide returns the effect of a request. After a cluster restore, a producer of the source may only repeat an EndTxn
// request that the point has. It may have started a transaction after the point, whose first records are lost.
func (c *change) decide(r Request) decision {
	d := r.decide(c.md, c.m.now.Millis)
	if _, ends := r.(End); !c.restored || ends && d == (decision{}) {
		return d
	}
	return r.decide(fenceAll(*c.md), c.m.now.Millis)
}

// handle answers a request or lets it wait.
func (c *change) handle(p pending) {
	d := c.decide(p.request)
	if d.err == nil {
		d.err = c.m.imports.check(p.request, c.md)
	}
	if d.next != nil && d.err == nil {
		if d.err = c.admit(d.next); d.err == nil {
			c.set(d.next)
		}
	}
	switch {
	case d.err != nil:
		c.res.Replies = append(c.res.Replies, p.reply(NoProducer, d.err))
	case d.wait:
		c.wait(p)
	default:
		c.res.Replies = append(c.res.Replies, p.reply(c.md.current(), nil))
	}
}

// admit returns an error if there is no room for a new id or for more partitions. A transaction can always end.
func (c *change) admit(next *Metadata) error {
	// An event has at most two records, of which only one has partitions.
	const otherBytes = 128 << 10
	switch {
	case c.md == nil:
		return c.m.o.Usage.admitID(footprint(c.id, next))
	case next.State != Ongoing:
		return nil
	case next.Partitions.size() > c.m.o.MaxEventBytes-otherBytes:
		return ErrTooManyPartitions
	}
	return c.m.o.Usage.admitPartitions(footprint(c.id, next) - footprint(c.id, c.md))
}

func (c *change) wait(p pending) {
	w := c.m.completionOf(c.id)
	if len(w.waiting) >= maxWaiting {
		c.res.Replies = append(c.res.Replies, p.reply(NoProducer, ErrConcurrent))
		return
	}
	if w.waiting = append(w.waiting, p); len(w.waiting) == 1 {
		c.timer(waitTimer(c.id), max(p.deadline.Sub(c.m.now.Time), 0))
	}
}

// set moves to the next state, and starts or stops the transaction's timeout.
func (c *change) set(next *Metadata) {
	next.UpdateMillis, next.SetBackMillis = c.m.now.Millis, c.m.clock.setBack(c.m.now)
	switch was := c.md != nil && c.md.State == Ongoing; {
	case was && next.State == Ongoing:
		next.SetBackMillis = max(next.SetBackMillis, c.md.SetBackMillis) // it also qualifies StartMillis
	case was:
		c.timer(timeoutTimer(c.id), -1)
	case next.State == Ongoing:
		c.timer(timeoutTimer(c.id), next.timeout())
	}
	c.md, c.dirty, c.restored = next, true, false
}

func (c *change) timer(id any, after time.Duration) {
	c.res.Timers = append(c.res.Timers, coordinator.Timer{ID: id, After: after})
}

// record adds a record of the current state, unless there is one.
func (c *change) record() {
	if c.dirty {
		c.res.Records, c.dirty = append(c.res.Records, c.md.Record(c.id)), false
	}
}

func (c *change) result() coordinator.Result {
	c.record()
	return c.res
}
