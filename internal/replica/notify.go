package replica

import "time"

// Flusher is a connection with complete responses that are not written yet.
type Flusher interface {
	// Flush writes the complete responses without blocking.
	Flush()
}

// Waiter waits until an offset of a partition is acknowledged, in the sense of Partition.Await.
type Waiter interface {
	// Reached is called once for each registration that was not cancelled, with no lock held. err is nil when the offset is
	// acknowledged, else it says why it will not be. Reached marks responses as complete and does not write them; it returns
	// the connection if that has something to write.
	Reached(p *Partition, target int64, err error) Flusher
}

// Reader waits until partitions have more to read. It subscribes to each of them once.
type Reader interface {
	// Moved is called, under the partition's lock, when there are more bytes to read. If the readable range has changed in
	// another way, bytes is Everything; see also WatermarkRose. Moved marks the subscription and reports whether the reader wants
	// to be woken.
	Moved(s *Subscription, bytes int64) (wake bool)
	// Wake is called with no lock held after a Moved that asked for it, once for all partitions that moved together. It may
	// complete a response and write it, but must not block: it reads only with ReadRequest.NoWait.
	Wake()
}

// Subscription connects a reader to a partition.
type Subscription struct {
	Partition *Partition
	Reader    Reader
	// Tag is for the reader's own use.
	Tag any

	at     int   // in Partition.subs; guarded by its mu; -1 when not subscribed
	broker int32 // that follows the partition; see Partition.Follow
}

// Everything is more bytes than any reader waits for.
const Everything = int64(1) << 62

// WatermarkRose stands for the bytes of Reader.Moved where only the high watermark has risen. Followers are told of it (Partition.Follow).
const WatermarkRose = int64(-1)

// Notifications gathers the waiters and readers that a move of high watermarks concerns. Send notifies them in this order:
// all responses are marked as complete, each connection is flushed once, then readers are woken. Notifications belong to
// one goroutine. The zero value is ready for use.
type Notifications struct {
	completed []completion
	flushers  []Flusher
	readers   []Reader
	appends   appends
}

// Linger lets the gathered appends wait up to patience for others that can share their round.
func (n *Notifications) Linger(patience time.Duration) { n.appends.patience = patience }

// appended is moved for followers, which are woken when the round of the append starts.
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
	w      Waiter
	p      *Partition
	target int64
	err    error
}

// Send notifies all that were gathered, and makes n ready for its next use.
func (n *Notifications) Send() {
	n.appends.submit()
	if len(n.completed) == 0 && len(n.readers) == 0 {
		return
	}
	for i := range n.completed {
		d := &n.completed[i]
		if f := d.w.Reached(d.p, d.target, d.err); f != nil {
			n.addFlusher(f)
		}
	}
	for _, f := range n.flushers {
		f.Flush()
	}
	for _, w := range n.readers {
		w.Wake()
	}
	clear(n.completed)
	clear(n.flushers)
	clear(n.readers)
	n.completed, n.flushers, n.readers = n.completed[:0], n.flushers[:0], n.readers[:0]
}

// addFlusher adds a connection unless it is among the last few: the completions of one connection mostly follow each other.
// A second Flush would do no harm.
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
