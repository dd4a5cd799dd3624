package listener

import (
	"context"
	"math/rand/v2"
	"time"
)

// tickTime is the interval of the sweep, and so the resolution of its deadlines.
const tickTime = time.Second

// ticks returns d in ticks, rounded up. It does not overflow for the maximum duration.
func ticks(d time.Duration) int64 {
	n := int64(d / tickTime)
	if d%tickTime > 0 {
		n++
	}
	return n
}

// sweep is the goroutine of Run that checks every connection once per tick. It closes those that have timed
// out, and frees unused read buffers. It exits after all connections have been drained.
func (l *Listener) sweep(ctx context.Context) {
	t := time.NewTicker(tickTime)
	defer t.Stop()
	shortTicks := 0 // consecutive ticks at which requests were waiting for memory
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
		now := l.tick.Add(1)
		if now%10 == 0 {
			l.pool.trim()
		}
		l.mu.Lock()
		all := l.snapshotLocked()
		l.mu.Unlock()
		l.account.Tick()
		shortTicks++
		if l.account.Waiting() == 0 {
			shortTicks = 0
		}
		l.sweepAll(all, now, shortTicks)
		l.sweepHandshakes(all)
		l.closeRejected()
	}
}

// sweepAll closes the connections that have timed out. If requests have been waiting for memory for shortTicks,
// it also closes connections that hold memory without making progress: those whose client is at fault or, if
// there are none, some of those that block each other. Otherwise, a few dozen clients that send only the first
// megabytes of large requests, or do not read large responses, could stall all others until those requests time
// out.
//
// A connection whose responses exceed the account is closed even if no request waits, as long as memory is short.
func (l *Listener) sweepAll(all []*Client, now int64, shortTicks int) {
	var blocked, silent []*Client
	defer func() { l.sweepSilent(silent) }()
	blamed, stuck := false, l.account.Stuck()
	for _, c := range all {
		c.checkSpeed()
		if c.silent(now) {
			silent = append(silent, c)
		}
		stalled := c.stalled()
		overdrawn := stalled == errResponsesStalled && c.overdrawn.Load() && l.account.Pressed()
		switch err := c.overdue(now); {
		case err != nil:
			c.Close(err)
		case stalled == nil || shortTicks == 0 && !overdrawn:
		case stalled == errShort && !stuck: // it gets its memory when others finish
		case stalled == errShort || stalled == errBlocked:
			blocked = append(blocked, c)
		default:
			blamed = true
			l.closeForMemory(c, stalled)
		}
	}
	if blamed || shortTicks < 2 {
		return
	}
	for _, i := range rand.Perm(len(blocked))[:(len(blocked)+blockedShare-1)/blockedShare] {
		l.closeForMemory(blocked[i], errBlocked)
	}
}

// blockedShare sets how many of the requests that block each other are closed per tick: one in blockedShare.
// Their memory lets the others continue.
const blockedShare = 4

// closeForMemory closes a connection because other requests wait for the memory that it holds.
func (l *Listener) closeForMemory(c *Client, why error) {
	l.warn("closing connection that holds memory needed by other clients", "client", c.remote, "reason", why.Error())
	c.Close(why)
}

// overdue returns the error for a connection that has timed out, or nil.
func (c *Client) overdue(now int64) error {
	last := c.lastRead.Load()
	waiting := c.waiting.Load() // read before frameDue, which the reader resets at the end of a wait
	due := c.frameDue.Load()
	switch {
	case due != 0 && now > due && waiting == forNothing:
		return errSlow
	case waiting == forMemory, c.backlogged():
		return c.abandoned()
	case now-last > ticks(c.listener.opts.IdleTimeout) && c.queued.Load() == 0:
		return errIdle
	}
	return nil
}

// abandoned returns an error if the client has disconnected while the reader waits for a slot or for memory,
// and so cannot notice. As long as the client reads responses, it may still have requests pending. If the Conn
// cannot detect a disconnect, the idle timeout applies. The sweep calls it once per tick.
func (c *Client) abandoned() error {
	if taken := c.conn.Taken(); taken != c.idleTaken {
		c.idleTicks, c.idleTaken = 0, taken
		return nil
	}
	c.idleTicks++
	switch yes, known := c.conn.HungUp(); {
	case yes && c.idleTicks > 1:
		return errHungUp
	case !known && c.idleTicks > ticks(c.listener.opts.IdleTimeout):
		return errIdle
	}
	return nil
}

// minProgress returns the bytes per second at which a frame or response that holds n bytes must move while
// other requests wait for memory.
func minProgress(n int64) int64 { return max(frameRate, n/holdTime) }

// stalled returns an error if the current frame, or the complete responses, have held memory since the last
// tick and moved less than minProgress. The client is at fault, unless the reader is waiting for the server:
// for more memory (errShort), or for something else (errBlocked). The sweep calls it once per tick.
func (c *Client) stalled() error {
	waiting := c.waiting.Load() // before frameDue, as in overdue
	due, read, frame, responses, taken := c.frameDue.Load(), c.bytesRead.Load(), c.frameMemory.Load(), c.responseMemory.Load(), c.conn.Taken()
	var why error
	switch {
	case c.mutedUntil.Load() != 0 && frame != 0:
		why = errMuted
	case c.lastResponseMemory != 0 && responses >= c.lastResponseMemory && taken-c.lastTaken < minProgress(responses):
		why = errResponsesStalled
	case due == 0 || due != c.lastFrameDue || read-c.lastBytesRead >= minProgress(frame) || frame == 0:
	case waiting == forMemory:
		why = errShort
	case waiting == forOthers:
		why = errBlocked
	default:
		why = errFrameStalled
	}
	c.lastFrameDue, c.lastBytesRead, c.lastResponseMemory, c.lastTaken = due, read, responses, taken
	return why
}
