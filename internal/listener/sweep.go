package listener

import (
	"context"
	"math/rand/v2"
	"time"
)

// tickTime is how often the sweep looks at the connections; deadlines are this exact.
const tickTime = time.Second

// ticks returns d in ticks, rounded up. d may be the longest duration there is.
func ticks(d time.Duration) int64 {
	n := int64(d / tickTime)
	if d%tickTime > 0 {
		n++
	}
	return n
}

// sweep is a goroutine of Run that looks at every connection once a tick: it closes those whose time is up, and frees
// read buffers that have not been used for a while. It ends when all connections have been drained.
func (l *Listener) sweep(ctx context.Context) {
	t := time.NewTicker(tickTime)
	defer t.Stop()
	shortTicks := 0 // in a row in which requests have waited for memory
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
		if shortTicks++; l.account.Waiting() == 0 {
			shortTicks = 0
		}
		l.sweepAll(all, now, shortTicks)
		l.sweepHandshakes(all)
		l.closeRejected()
	}
}

// sweepAll closes the connections whose time is up. If requests have waited for memory for shortTicks, it also closes
// connections that hold some and make no progress: those whose client is to blame, or, if there are none, a part of those
// that block each other. Without this, a few dozen clients that send the first megabytes of large requests and then
// nothing, or that do not take large responses, would keep all others waiting for as long as such a request may take.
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
		case stalled == errShort && !stuck: // it gets its memory when others are done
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

// blockedShare says how many of the requests that block each other are closed in each tick: one in blockedShare. With
// their memory the others go on.
const blockedShare = 4

// closeForMemory closes a connection because other requests wait for the memory that it holds.
func (l *Listener) closeForMemory(c *Client, why error) {
	l.warn("closing connection that holds memory needed by other clients", "client", c.remote, "reason", why.Error())
	c.Close(why)
}

// overdue returns why the time of a connection is up, nil if it is not.
func (c *Client) overdue(now int64) error {
	last := c.lastRead.Load()
	waiting := c.waiting.Load() // before frameDue, which the reader sets anew at the end of a wait
	due := c.frameDue.Load()
	switch {
	case due != 0 && now > due && waiting == forNothing:
		return errSlow
	case waiting == forMemory, c.backlogged():
		return c.abandoned()
	case now-last > ticks(c.l.o.IdleTimeout) && c.queued.Load() == 0:
		return errIdle
	}
	return nil
}

// abandoned returns an error if the client has gone while the reader waits for a place in flight or for memory; no read
// would tell. As long as the client takes responses there may be requests left that it has sent. Where the Conn cannot know of
// a hang-up, the connection ends when it has been idle for too long. The sweep calls it once a tick.
func (c *Client) abandoned() error {
	if taken := c.conn.Taken(); taken != c.idleTaken {
		c.idleTicks, c.idleTaken = 0, taken
		return nil
	}
	c.idleTicks++
	switch yes, known := c.conn.HungUp(); {
	case yes && c.idleTicks > 1:
		return errHungUp
	case !known && c.idleTicks > ticks(c.l.o.IdleTimeout):
		return errIdle
	}
	return nil
}

// minProgress is how many bytes a second must be read or written of a frame or response that holds n bytes of memory
// while other requests wait for memory.
func minProgress(n int64) int64 { return max(frameRate, n/holdTime) }

// stalled returns an error if a frame under way, or complete responses, have held memory since the last tick and made less
// than minProgress. The client is to blame, unless the reader holds memory and waits for the server: for more memory if the
// error is errShort, for something else if it is errBlocked. The sweep calls it once a tick.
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
