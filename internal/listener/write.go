package listener

import (
	"errors"
	"os"
	"time"
)

// shortGrace replaces frameGrace for the responses of an overdrawn connection.
const shortGrace = time.Second

// patience is what a goroutine that writes responses may wait for. A separate goroutine does the other waiting.
type patience int8

const (
	waitForNothing patience = iota
	waitForDisk
	waitForClient // and for the disk
)

// Flush writes the complete responses at the head of the queue. If the client does not keep up, or a response
// must be read from a file, a goroutine writes the rest. Flush may be called from any goroutine and never blocks.
func (c *Client) Flush() { c.flush(waitForNothing) }

// FlushFiles is Flush for a caller that may block on the disk. It sends file ranges itself.
func (c *Client) FlushFiles() { c.flush(waitForDisk) }

func (c *Client) flush(p patience) {
	c.mu.Lock()
	c.writeReadyLocked(p)
	c.mu.Unlock()
}

// flushRun queues the responses that were appended to Out and writes what is ready. The reader calls it, and waits itself
// if the client does not keep up: it would not serve more requests meanwhile.
func (c *Client) flushRun() {
	c.mu.Lock()
	c.queueRunLocked()
	c.writeReadyLocked(waitForClient)
	c.mu.Unlock()
}

// sending is a chain of slots that is being written, and the progress of that write.
type sending struct {
	head        *Slot
	weight      int32 // of the slots that were taken from the queue
	size        int   // the memory that they hold
	at          int   // bytes of head.Buf that are written
	file        int   // file ranges of head that are sent
	fileSent    int   // bytes of the next file range that are sent
	hasDeadline bool  // a write deadline is set
}

// writeReadyLocked takes the writer role, unless another goroutine has it, and writes until the head of the
// queue is incomplete. A slot that is completed meanwhile is never missed, because the holder checks the queue
// again under mu before it releases the role. Slots count as in flight until they are written. mu is released
// during a write.
func (c *Client) writeReadyLocked(p patience) {
	if c.writing {
		return
	}
	c.writing = true
	for c.takeDoneLocked() {
		c.mu.Unlock()
		whole, err := c.writeChain(min(p, waitForDisk))
		if !whole && err == nil {
			if p != waitForClient {
				c.writerRuns.Store(true)
				c.listener.wg.Go(c.writer)
				c.mu.Lock()
				return // the new goroutine now holds the writer role
			}
			c.session.Waits()
			c.idle()
			err = c.writeRest()
		}
		c.sent(err)
		c.mu.Lock()
	}
	c.writing = false
	c.changed.Broadcast()
}

// writer is a goroutine that holds the writer role while the client does not keep up. It exits when no complete
// slot is left, or with the connection.
func (c *Client) writer() {
	c.sent(c.writeRest())
	c.mu.Lock()
	for c.takeDoneLocked() {
		c.mu.Unlock()
		c.sent(c.writeRest())
		c.mu.Lock()
	}
	c.writerRuns.Store(false)
	c.writing = false
	c.changed.Broadcast()
	c.mu.Unlock()
}

// sent finishes a chain and releases its memory. After an error, it also frees the unwritten slots and closes
// the connection.
func (c *Client) sent(err error) {
	weight, size := c.sending.weight, c.sending.size
	for s := c.sending.head; s != nil; {
		next := s.next
		s.free()
		s = next
	}
	if c.sending.hasDeadline && err == nil {
		err = c.conn.SetWriteDeadline(time.Time{})
	}
	c.sending = sending{}
	if err != nil {
		c.Close(err)
	}
	c.lastRead.Store(c.listener.tick.Load()) // a client that gets a response is not idle
	c.mu.Lock()
	c.responseBytes -= size
	c.chargeLocked()
	c.queued.Add(-weight)
	c.changed.Broadcast()
	c.mu.Unlock()
}

// takeDoneLocked moves the complete slots at the head of the queue to sending, and reports whether there were any. If the
// connection is closed it frees all complete slots instead.
func (c *Client) takeDoneLocked() bool {
	if c.closeErr != nil {
		c.freeDoneLocked()
		return false
	}
	if c.head == nil || !c.head.done {
		return false
	}
	first, last := c.head, c.head
	weight, size := first.weight, first.size()
	for last.next != nil && last.next.done {
		last = last.next
		weight += last.weight
		size += last.size()
	}
	c.head = last.next
	if c.head == nil {
		c.tail = nil
	}
	last.next = nil
	c.sending = sending{head: first, weight: weight, size: size}
	return true
}

// freeDoneLocked frees the complete slots of the queue; the others stay for the goroutines that will complete them.
func (c *Client) freeDoneLocked() {
	var head, tail *Slot
	for s := c.head; s != nil; {
		next := s.next
		s.next = nil
		switch {
		case s.done:
			c.responseBytes -= s.size()
			c.queued.Add(-s.weight)
			s.free()
		case tail == nil:
			head, tail = s, s
		default:
			tail.next = s
			tail = s
		}
		s = next
	}
	c.head, c.tail = head, tail
	c.chargeLocked()
}

// writeRest writes the rest of the chain, and waits for the client within its deadlines.
func (c *Client) writeRest() error {
	began, taken := time.Now(), c.conn.Taken()
	for {
		whole, err := c.writeChain(waitForClient)
		if err != nil {
			return err
		}
		if whole {
			c.noteSpeed(c.conn.Taken()-taken, time.Since(began))
			return nil
		}
	}
}

// writeChain writes the chain as far as p allows. whole reports that nothing is left.
func (c *Client) writeChain(p patience) (whole bool, err error) {
	s := &c.sending
	for s.head != nil {
		s.merge()
		if p == waitForNothing && s.head.onDisk() {
			return false, nil
		}
		whole, err := c.writeSlot(s.head, p == waitForClient)
		if !whole || err != nil {
			return false, err
		}
		next := s.head.next
		s.head.free()
		s.head, s.at, s.file, s.fileSent = next, 0, 0, 0
	}
	return true, nil
}

// merge appends small responses to the first slot of the chain, so that one write sends them all.
func (s *sending) merge() {
	h := s.head
	for s.at == 0 && len(h.files) == 0 && h.next != nil && len(h.next.files) == 0 && len(h.Buf)+len(h.next.Buf) <= maxKeptBuf {
		next := h.next
		h.Buf = append(h.Buf, next.Buf...)
		for i := range next.timings {
			h.Time(next.timings[i])
		}
		next.timings = next.timings[:0]
		h.next = next.next
		next.free()
	}
}

// writeSlot writes the bytes and the file ranges of one slot in their order.
func (c *Client) writeSlot(h *Slot, wait bool) (whole bool, err error) {
	s := &c.sending
	for {
		end, more := len(h.Buf), h.next != nil
		if s.file < len(h.files) {
			end, more = h.files[s.file].at, true
		}
		if s.at < end {
			n, err := c.writeBytes(h.Buf[s.at:end], more, wait)
			s.at += n
			if err != nil || s.at < end {
				return false, err
			}
		}
		if s.file == len(h.files) {
			return true, nil
		}
		f := &h.files[s.file]
		rest := f.FileRange
		rest.Off, rest.N = f.Off+int64(s.fileSent), f.N-s.fileSent
		n, err := c.writeFile(rest, wait)
		s.fileSent += n
		if err != nil && Unreadable(err) {
			f.release(err)
		}
		if err != nil || s.fileSent < f.N {
			return false, err
		}
		f.release(nil)
		s.file, s.fileSent = s.file+1, 0
	}
}

func (c *Client) writeBytes(p []byte, more, wait bool) (int, error) {
	if wait {
		grace := frameGrace
		if c.overdrawn.Load() {
			grace = shortGrace
		}
		if err := c.deadline(grace + time.Duration(len(p))*time.Second/frameRate); err != nil {
			return 0, err
		}
	}
	n, err := c.conn.Write(p, more, wait)
	return n, slowClient(err)
}

func (c *Client) writeFile(f FileRange, wait bool) (int, error) {
	if wait {
		grace := frameGrace + time.Duration(f.N)*time.Second/frameRate
		if !f.InMemory {
			grace = max(grace, c.listener.opts.IdleTimeout)
		}
		if err := c.deadline(grace); err != nil {
			return 0, err
		}
	}
	n, err := c.conn.SendFile(f, wait)
	return n, slowClient(err)
}

// deadline limits the next write to d.
func (c *Client) deadline(d time.Duration) error {
	c.sending.hasDeadline = true
	return c.conn.SetWriteDeadline(time.Now().Add(d))
}

var errNotTaken = errors.New("listener: the client is not reading its responses")

// slowClient returns errNotTaken for a write that has run into its deadline.
func slowClient(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return errNotTaken
	}
	return err
}
