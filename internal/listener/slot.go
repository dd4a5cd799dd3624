package listener

import (
	"slices"
	"sync"

	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// FileRange is N bytes of a file, starting at Off. Where the system allows it, they are sent without passing
// through the heap. Release, if not nil, is called once, when the bytes have been sent or never will be. Its
// argument is non-nil if the file was unreadable. InMemory means that the bytes hold memory, so a client that
// does not read them in time is disconnected.
type FileRange struct {
	File    vfs.File
	Off     int64
	N       int
	Release func(unreadable error)

	InMemory bool
}

// placedFile is a file range that is sent after the first at bytes of the slot's Buf.
type placedFile struct {
	at int
	FileRange
}

func (f *placedFile) release(unreadable error) {
	if f.Release != nil {
		f.Release(unreadable)
		f.Release = nil
	}
}

// Slot holds one response, or a run of them, at its position in the connection's response order.
//
// Until Done, Buf and the file ranges belong to the goroutine that completes the slot, and afterward to the
// holder of the writer role. A slot that is never completed blocks all later responses of its connection, and
// eventually its reader, because the requests in flight are bounded.
type Slot struct {
	Buf   []byte // the encoded response, including its size prefix
	files []placedFile

	timings []Timing // of the requests to which it responds

	client *Client
	next   *Slot
	weight int32 // its share of the requests in flight
	done   bool  // guarded by c.mu
}

// maxKeptBuf is the largest buffer that a free slot keeps. It is also how much a connection's complete
// responses may hold without being charged to the account.
const maxKeptBuf = 64 << 10

var slots = sync.Pool{New: func() any { return new(Slot) }}

func newSlot(c *Client) *Slot {
	s := slots.Get().(*Slot)
	s.client, s.weight = c, fullWeight
	return s
}

// free reports the slot's timings, releases its file ranges, and makes the slot available for another response.
func (s *Slot) free() {
	s.reportTimings()
	for i := range s.files {
		s.files[i].release(nil)
	}
	if cap(s.Buf) > maxKeptBuf {
		s.Buf = nil
	}
	clear(s.files)
	*s = Slot{Buf: s.Buf[:0], files: s.files[:0], timings: s.timings[:0]}
	slots.Put(s)
}

// AddFile inserts a file range after the current contents of Buf.
func (s *Slot) AddFile(f FileRange) { s.files = append(s.files, placedFile{len(s.Buf), f}) }

// onDisk reports whether sending the slot may block on the disk.
func (s *Slot) onDisk() bool {
	return slices.ContainsFunc(s.files, func(f placedFile) bool { return !f.InMemory })
}

// Client returns the connection that the slot belongs to.
func (s *Slot) Client() *Client { return s.client }

// Done marks the slot as complete. It writes nothing: the caller calls Client.Flush, once for all slots of a connection
// that it completes together. Done may be called from any goroutine, with locks held, and never blocks. After it the slot
// does not belong to the caller.
func (s *Slot) Done() {
	c := s.client
	c.mu.Lock()
	alive := c.closeErr == nil
	c.doneLocked(s)
	ended := alive && c.closeErr != nil
	c.mu.Unlock()
	if ended {
		c.conn.Abort()
	}
}

// size returns how much memory the response holds. A large buffer counts as a whole, even if the response in it is small.
func (s *Slot) size() int {
	if cap(s.Buf) > maxKeptBuf {
		return cap(s.Buf)
	}
	return len(s.Buf)
}

// doneLocked marks a slot as complete. From then on its memory counts as the client's.
func (c *Client) doneLocked(s *Slot) {
	s.done = true
	c.responseBytes += s.size()
	c.chargeLocked()
}

// chargeLocked charges the account for what complete responses hold beyond maxKeptBuf, and releases what has
// been written.
//
// The memory is in use even if the account cannot grant it. The connection is then overdrawn, and is not read
// until all of that memory is free. Requests in progress may still add to it. If one does while the connection
// already holds over a quarter of the account, the connection is closed.
func (c *Client) chargeLocked() {
	had := c.responseMemory.Load()
	n := int64(max(c.responseBytes-maxKeptBuf, 0))
	switch a := c.listener.account; {
	case n == had:
		return
	case n < had:
		a.Give(had - n)
	case !a.TryTake(n-had, 0, memory.Large):
		a.Force(n - had)
		if c.overdrawn.Swap(true) && had > a.Limit()/4 {
			c.closeLocked(errResponsesStalled)
		}
	}
	c.responseMemory.Store(n)
	if n == 0 {
		c.overdrawn.Store(false)
	}
}

// Out returns the buffer to which the session appends the current request's response. Only Session.Serve, the
// function that it has returned, and Session.Settle may call it. They hand the buffer back with SetOut.
func (c *Client) Out() []byte {
	if c.run == nil {
		c.run = newSlot(c)
	}
	return c.run.Buf
}

// SetOut stores the buffer from Out, with one more complete response in it.
func (c *Client) SetOut(b []byte) { c.run.Buf = b }

// Defer queues a slot for the request that is being served, and returns it. Only Session.Serve and Session.Settle may call
// it.
func (c *Client) Defer() *Slot { return c.DeferSmall(fullWeight) }

// DeferSmall is Defer for a request that waits long, and whose response has only a number of small items. Many such
// requests may be in flight, so that a client that pipelines them is not limited to maxInFlight for each wait.
func (c *Client) DeferSmall(items int) *Slot {
	s := newSlot(c)
	s.weight = int32(min(max(items, 1), fullWeight))
	c.mu.Lock()
	c.queueRunLocked()
	c.queueLocked(s)
	c.mu.Unlock()
	return s
}

// queueRunLocked queues the responses that were appended to Out.
func (c *Client) queueRunLocked() {
	s := c.run
	if s == nil {
		return
	}
	c.run = nil
	if len(s.Buf) == 0 {
		s.free()
		return
	}
	c.doneLocked(s)
	c.queueLocked(s)
}

func (c *Client) queueLocked(s *Slot) {
	if c.tail == nil {
		c.head = s
	} else {
		c.tail.next = s
	}
	c.tail = s
	c.queued.Add(s.weight)
}
