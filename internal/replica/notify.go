package replica

import (
	"slices"
	"time"
)

// Flusher is a connection with complete responses that are not written yet.
type Flusher interface {
	// Flush writes the complete responses without blocking.
	Flush()
}

// Waiter waits until an offset of a partition is acknowledged, in the sense of Partition.Await.
type Waiter interface {
	// Reached is called once for each registration that was not canceled, with no lock held. err is nil if the
	// offset is acknowledged, and otherwise the reason why it never will be. Reached marks responses as
	// complete, but does not write them. It returns the connection if the connection has something to write, and
	// otherwise nil.
	Reached(p *Partition, target int64, err error) Flusher
}

// Reader waits until partitions have more to read. It subscribes to each of them once.
type Reader interface {
	// Moved is called, under the partition's lock, when there are more bytes to read. If the readable range has changed in
	// another way, bytes is Everything; see also WatermarkRose. Moved marks the subscription and reports whether the reader wants
	// to be woken.
	Moved(s *Subscription, bytes int64) (wake bool)
	// Wake is called with no lock held after Moved has returned true, once for all partitions that moved
	// together. It may complete a response and write it, but must not block: it reads only with
	// ReadRequest.NoWait.
	Wake()
}

// Sender is a follower's Reader that can send new records on the goroutine that starts their round.
type Sender interface {
	// Send replaces Wake. It may wait for the disk, but not for the follower.
	Send()
}

// Subscription connects a reader to a partition.
type Subscription struct {
	Partition *Partition
	Reader    Reader
	// Tag is for the reader's own use.
	Tag any

	at     int   // index in Partition.subs, guarded by Partition.mu; -1 when not subscribed
	broker int32 // the follower's broker id; see Partition.Follow
}

// Everything is more bytes than any reader waits for.
const Everything = int64(1) << 62

// WatermarkRose is passed as bytes to Reader.Moved if only the high watermark has risen. Only followers receive
// it (Partition.Follow).
const WatermarkRose = int64(-1)

// Notifications collects the waiters and readers that are affected when high watermarks move. Send notifies
// them in this order: it marks all responses as complete, flushes each connection once, and then wakes the
// readers. A Notifications belongs to one goroutine. The zero value is ready for use.
type Notifications struct {
	completed []completion
	flushers  []Flusher
	readers   []Reader
	appends   appends
}

// Linger allows the flush and replication of the appends collected in n to be delayed by at most patience, so
// that later appends can share them (see linger).
func (n *Notifications) Linger(patience time.Duration) { n.appends.patience = patience }

// appended is like moved, but for followers, which are not woken until the append's round starts.
func (n *Notifications) appended(followers []*Subscription, bytes int64) {
	n.appends.bytes += bytes
	for _, s := range followers {
		if s.Reader.Moved(s, bytes) {
			n.appends.followers = union(n.appends.followers, s.Reader)
		}
	}
}

// moved marks subscriptions of a partition, and adds the readers that want to be woken. The caller holds the partition's mu.
func (n *Notifications) moved(subs []*Subscription, bytes int64) {
	for _, s := range subs {
		if s.Reader.Moved(s, bytes) {
			n.addReader(s.Reader)
		}
	}
}

// completion is a registration whose wait has ended.
type completion struct {
	waiter    Waiter
	partition *Partition
	target    int64
	err       error
}

// maxInlineWakes is how many readers Send wakes on its caller's goroutine. That is often the goroutine that flushes,
// so answering a thousand consumers of one topic there would delay the writes to all topics.
const maxInlineWakes = 16

// Send delivers the collected notifications, and resets n for reuse.
func (n *Notifications) Send() {
	n.appends.submit(false)
	n.deliver()
}

// SendInline is Send for a caller that holds no lock, and has nothing to do until its appends are acknowledged. It may
// run their round itself, which saves several thread wakeups, and so may wait for the disk.
func (n *Notifications) SendInline() {
	n.deliver()
	n.appends.submit(true)
}

func (n *Notifications) deliver() {
	if len(n.completed) == 0 && len(n.readers) == 0 {
		return
	}
	for i := range n.completed {
		d := &n.completed[i]
		if f := d.waiter.Reached(d.partition, d.target, d.err); f != nil {
			n.addFlusher(f)
		}
	}
	for _, f := range n.flushers {
		f.Flush()
	}
	inline := min(len(n.readers), maxInlineWakes)
	if inline < len(n.readers) {
		go wake(slices.Clone(n.readers[inline:]))
	}
	wake(n.readers[:inline])
	clear(n.completed)
	clear(n.flushers)
	clear(n.readers)
	n.completed, n.flushers, n.readers = n.completed[:0], n.flushers[:0], n.readers[:0]
}

func wake(readers []Reader) {
	for _, r := range readers {
		r.Wake()
	}
}

// addFlusher adds a connection unless it is among the last few added. That catches most duplicates, because a
// connection's completions are usually adjacent, and a second Flush is harmless.
func (n *Notifications) addFlusher(f Flusher) {
	for i := len(n.flushers) - 1; i >= 0 && i >= len(n.flushers)-8; i-- {
		if n.flushers[i] == f {
			return
		}
	}
	n.flushers = append(n.flushers, f)
}

func (n *Notifications) addReader(w Reader) {
	for i := len(n.readers) - 1; i >= 0 && i >= len(n.readers)-8; i-- {
		if n.readers[i] == w {
			return
		}
	}
	n.readers = append(n.readers, w)
}
