package txn

import (
	"container/list"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// Options are the settings that all machines of a broker share. All fields are required.
type Options struct {
	MaxTimeout      time.Duration // transaction.max.timeout.ms
	Expiration      time.Duration // transactional.id.expiration.ms
	ExpirationCheck time.Duration // transaction.remove.expired.transaction.cleanup.interval.ms

	// MaxEventBytes bounds the records of one event.
	MaxEventBytes int
	// Started is when the node started.
	Started coordinator.Now
	Usage   *Usage
	Logger  *slog.Logger

	// WriteMarkers starts writing markers and must not block. It retries until it has delivered
	// Machine.MarkersWritten, or until cancel is called.
	WriteMarkers func(*Markers) (cancel func())
	// Reversed reports whether a failback or an undo has made a partition a copy of another cluster's.
	Reversed func(Partition) bool
}

// Markers are the markers of a transaction whose decision has committed. They are immutable.
type Markers struct {
	ID               string
	Producer         Producer
	CoordinatorEpoch int32
	Commit           bool
	// Version2 is set if the decision bumped the producer epoch.
	Version2   bool
	Partitions Partitions
	// Imported is set if Kafka has completed the transaction. Only the markers that are missing are written.
	Imported *Completed
	// Earlier are imported markers that must be written first.
	Earlier []*Markers
}

const (
	// maxWait is how long a request waits for the previous transaction's markers before it gets ErrConcurrent.
	maxWait = 3 * time.Second
	// maxWaiting bounds the waiting requests of a transactional id.
	maxWaiting = 256
	// takeoverGrace is the time that a producer has to reach a new coordinator before its transaction times out.
	takeoverGrace = 3 * time.Second
)

// The ids of timers.
type (
	timeoutTimer string // of an ongoing transaction
	waitTimer    string // of the oldest waiting request
	expiryTimer  struct{}
)

// Machine holds the transactional ids of one partition of Topic. It implements coordinator.Machine.
type Machine struct {
	o     Options
	clock steadyClock
	ids   map[string]*entry
	// Each entry is in one of these lists, in ascending order of entry.since.
	idle, open list.List
	// completions has the ids in a Prepare state.
	completions map[string]*completion
	// decided has the completions whose records are not committed yet, in log order.
	decided   []*completion
	committed coordinator.Position
	// inherited is set if some loaded records were above the high watermark.
	inherited bool
	imports   imports

	loaded bool
	now    coordinator.Now // of the latest event
	share  share
}

// entry is a transactional id.
type entry struct {
	id string
	md Metadata
	// since is the uptime at which the open transaction started, or else that of the latest record.
	since time.Duration
	place *list.Element
	// restored is set if the latest record is from the source of a cluster restore.
	restored bool
}

// completion is a decided transaction whose markers are not written yet.
type completion struct {
	id       string
	position coordinator.Position // of the decision
	markers  *Markers             // nil until the decision has committed
	cancel   func()
	waiting  []pending
}

// pending is a request that has not been answered.
type pending struct {
	request  Request
	done     func(Producer, error)
	deadline time.Time
}

// reply returns the Reply that delivers an outcome, unless the shard reports an error.
func (p pending) reply(producer Producer, outcome error) coordinator.Reply {
	return func(err error) {
		if err == nil {
			err = outcome
		}
		if err != nil {
			producer = NoProducer
		}
		p.done(producer, err)
	}
}

// New returns a machine without transactional ids.
func New(o Options) *Machine {
	return &Machine{o: o, clock: steadyClock{o.Started}, ids: map[string]*entry{}, completions: map[string]*completion{}}
}

// Apply implements coordinator.Machine.
func (m *Machine) Apply(r coordinator.Record) error {
	id, known, err := ParseKey(r.Key)
	if !known {
		return err
	}
	if r.Value == nil {
		m.remove(id)
		m.imports.forget(id)
	} else {
		md, err := ParseValue(r.Value)
		if err != nil {
			return err
		}
		m.imports.apply(id, m.metadata(id), &md, r.Imported)
		m.store(id, md, r.Position)
		m.ids[id].restored = r.Restored
	}
	m.publish()
	return nil
}

func (m *Machine) store(id string, md Metadata, position coordinator.Position) {
	e := m.ids[id]
	continues := e != nil && e.md.State == Ongoing && md.State.open()
	if e == nil {
		e = &entry{id: id}
		m.ids[id] = e
	} else {
		m.share.bytes -= footprint(id, &e.md)
		if !continues {
			m.listOf(e).Remove(e.place)
		}
	}
	e.md = md
	m.share.bytes += footprint(id, &md)
	if !continues {
		e.since, e.place = m.clock.uptime(m.now), m.listOf(e).PushBack(e)
	}
	switch {
	case !m.loaded:
		m.inherited = m.inherited || position == coordinator.Inherited
	case md.State.preparing():
		m.awaitCommit(e.id, position)
	}
}

func (m *Machine) remove(id string) {
	if e := m.ids[id]; e != nil {
		m.share.bytes -= footprint(id, &e.md)
		m.listOf(e).Remove(e.place)
		delete(m.ids, id)
	}
}

func (m *Machine) listOf(e *entry) *list.List {
	if e.md.State.open() {
		return &m.open
	}
	return &m.idle
}

func (m *Machine) completionOf(id string) *completion {
	c := m.completions[id]
	if c == nil {
		c = &completion{id: id}
		m.completions[id] = c
	}
	return c
}

// awaitCommit holds back the markers of a decision until its position has committed.
func (m *Machine) awaitCommit(id string, position coordinator.Position) {
	c := m.completionOf(id)
	c.position = position
	m.decided = append(m.decided, c)
}

// metadata returns the state of an id, or nil.
func (m *Machine) metadata(id string) *Metadata {
	if e := m.ids[id]; e != nil {
		return &e.md
	}
	return nil
}

// Committed implements coordinator.Machine. It starts the markers of the decisions that have committed.
func (m *Machine) Committed(upTo coordinator.Position) {
	m.committed = upTo
	n := 0
	for ; n < len(m.decided) && m.decided[n].position <= upTo; n++ {
		c := m.decided[n]
		md := m.metadata(c.id)
		c.markers = &Markers{
			ID: c.id, Producer: md.Producer, CoordinatorEpoch: m.now.Epoch,
			Commit: md.State == PrepareCommit, Version2: md.Version2, Partitions: md.Partitions,
			Earlier: m.imports.unsent(c.id, md.Partitions),
		}
		c.cancel = m.o.WriteMarkers(c.markers)
	}
	m.decided = slices.Delete(m.decided, 0, n)
}

// Loaded implements coordinator.Machine. It resumes the timeouts and markers of the previous coordinator.
func (m *Machine) Loaded(now coordinator.Now) coordinator.Result {
	m.now, m.loaded = now, true
	res := coordinator.Result{Timers: []coordinator.Timer{{ID: expiryTimer{}, After: m.o.ExpirationCheck}}}
	loadedAt := coordinator.Committed
	if m.inherited {
		loadedAt = coordinator.Inherited
	}
	for _, e := range m.restoreOrder(now) {
		switch {
		case e.md.State == Ongoing && e.restored:
			res.Then = append(res.Then, func(now coordinator.Now) coordinator.Result { return m.abortRestored(now, e.id) })
		case e.md.State == Ongoing:
			timeout := e.md.timeout()
			left := max(e.since+timeout-m.clock.uptime(now), min(timeout, takeoverGrace))
			res.Timers = append(res.Timers, coordinator.Timer{ID: timeoutTimer(e.id), After: left})
		case e.md.State.preparing():
			m.awaitCommit(e.id, loadedAt)
		}
	}
	res.Then = append(res.Then, m.AbortReversed)
	m.imports.resend(now.Epoch, m.o.WriteMarkers)
	m.Committed(m.committed)
	m.o.Usage.join(&m.share)
	m.publish()
	return res
}

// Unload implements coordinator.Machine.
func (m *Machine) Unload() (replies []coordinator.Reply) {
	for _, c := range m.completions {
		if c.cancel != nil {
			c.cancel()
		}
		for _, p := range c.waiting {
			replies = append(replies, p.reply(NoProducer, ErrConcurrent))
		}
	}
	m.imports.cancel()
	m.o.Usage.leave(&m.share)
	return replies
}

// Handle handles a request. done gets the identity for the producer's next request, once the state that it is based on
// has committed.
func (m *Machine) Handle(now coordinator.Now, r Request, done func(Producer, error)) coordinator.Result {
	p := pending{r, done, now.Time.Add(maxWait)}
	err := CheckID(r.TransactionalID())
	if init, ok := r.(Init); ok && err == nil && (init.Timeout <= 0 || init.Timeout > m.o.MaxTimeout) {
		err = ErrInvalidTimeout
	}
	if err != nil {
		return coordinator.Result{NoWait: true, Replies: []coordinator.Reply{p.reply(NoProducer, err)}}
	}
	c := m.change(now, r.TransactionalID())
	c.handle(p)
	return c.result()
}

// CheckID returns ErrInvalidID unless a transactional id fits into the key of a record.
func CheckID(id string) error {
	if id == "" || len(id) > math.MaxInt16 {
		return ErrInvalidID
	}
	return nil
}

// MarkersWritten completes a transaction, and handles the requests that waited for that.
func (m *Machine) MarkersWritten(now coordinator.Now, markers *Markers) coordinator.Result {
	if markers.Imported != nil {
		m.imports.written(markers)
		return coordinator.Result{}
	}
	done := m.completions[markers.ID]
	if done == nil || done.markers != markers {
		return coordinator.Result{} // they are those of a machine that this one replaced
	}
	done.cancel()
	delete(m.completions, markers.ID)
	c := m.change(now, markers.ID)
	next := complete(*c.md)
	if c.restored {
		next = fenceAll(*next)
	}
	c.set(next)
	c.record()
	if len(done.waiting) > 0 {
		c.timer(waitTimer(c.id), -1)
	}
	for _, p := range done.waiting {
		c.handle(p)
	}
	return c.result()
}

// Expire implements coordinator.Machine.
func (m *Machine) Expire(now coordinator.Now, timer any) coordinator.Result {
	switch id := timer.(type) {
	case timeoutTimer:
		return m.timeOut(now, string(id))
	case waitTimer:
		return m.stopWaiting(now, string(id))
	}
	return m.expireIdle(now)
}

// timeOut aborts an ongoing transaction.
func (m *Machine) timeOut(now coordinator.Now, id string) coordinator.Result {
	c := m.change(now, id)
	m.o.Logger.Info("aborting timed-out transaction", "transactional_id", id, "producer_id", c.md.Producer.ID,
		"producer_epoch", c.md.Producer.Epoch, "timeout", c.md.timeout())
	m.o.Usage.timeouts.Inc()
	c.set(abort(*c.md, BumpRecoverable))
	return c.result()
}

// abortRestored aborts a transaction that was ongoing at a restore point. Its producer must not commit it, because
// the records that it sent after the point are missing.
func (m *Machine) abortRestored(now coordinator.Now, id string) coordinator.Result {
	c := m.change(now, id)
	m.o.Logger.Info("aborting transaction that was ongoing at the restore point", "transactional_id", id, "producer_id", c.md.Producer.ID)
	c.set(abort(*fenceAll(*c.md), BumpFinal))
	return c.result()
}

// AbortReversed aborts the ongoing transactions that include a reversed partition. Their producers must not commit them,
// because the records in that partition are discarded or aborted.
func (m *Machine) AbortReversed(coordinator.Now) (res coordinator.Result) {
	for place := m.open.Front(); place != nil; place = place.Next() {
		e := place.Value.(*entry)
		if m.includesReversed(&e.md) {
			res.Then = append(res.Then, func(now coordinator.Now) coordinator.Result { return m.abortIfReversed(now, e.id) })
		}
	}
	return res
}

func (m *Machine) includesReversed(md *Metadata) bool {
	return md != nil && md.State == Ongoing && slices.ContainsFunc(md.Partitions, m.o.Reversed)
}

func (m *Machine) abortIfReversed(now coordinator.Now, id string) coordinator.Result {
	c := m.change(now, id)
	if m.includesReversed(c.md) { // an earlier event may have ended it
		m.o.Logger.Info("aborting transaction in a topic that has become a mirror", "transactional_id", id, "producer_id", c.md.Producer.ID)
		c.set(abort(*c.md, BumpRecoverable))
	}
	return c.result()
}

// stopWaiting rejects the requests that have waited for maxWait.
func (m *Machine) stopWaiting(now coordinator.Now, id string) coordinator.Result {
	res := coordinator.Result{NoWait: true}
	c := m.completions[id]
	for len(c.waiting) > 0 && !c.waiting[0].deadline.After(now.Time) {
		res.Replies = append(res.Replies, c.waiting[0].reply(NoProducer, ErrConcurrent))
		c.waiting = slices.Delete(c.waiting, 0, 1)
	}
	if len(c.waiting) > 0 {
		res.Timers = []coordinator.Timer{{ID: waitTimer(id), After: c.waiting[0].deadline.Sub(now.Time)}}
	}
	return res
}

// Dump returns the stored state as text. Test builds compare it with the state that the log produces.
func (m *Machine) Dump() string {
	var b strings.Builder
	for _, id := range slices.Sorted(maps.Keys(m.ids)) {
		fmt.Fprintf(&b, "%q %+v\n", id, m.ids[id].md)
	}
	return b.String()
}
