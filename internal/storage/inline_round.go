package storage

import "time"

// quickRound is the duration up to which the handoffs to and from the committer are a notable part of a round.
const quickRound = time.Millisecond

// RunRound is StartRound for a caller that would only wait for the round. While rounds are quick, it runs the round
// on the calling goroutine, which saves two thread wakeups. It may therefore wait for the disk.
func (d *Directory) RunRound() {
	if c := &d.committer; !c.tryInline() {
		c.signal()
	}
}

// tryInline runs a round unless it is likely to be slow. Once a log has used write caching it runs none: a stalled
// flush would keep the caller from appends that must not wait for any flush.
func (c *committer) tryInline() bool {
	if c.caching.Load() {
		return false
	}
	select {
	case c.round <- struct{}{}:
	default:
		return false
	}
	defer c.round.Unlock()
	if !c.quick {
		return false
	}
	c.doRound()
	if !c.timed {
		c.signal()
	}
	return true
}
