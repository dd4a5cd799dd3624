package storage

import "time"

// quickRound is the longest WAL commit after which RunRound still runs the next round inline. For longer
// rounds, the cost of waking the committer's goroutine is negligible.
const quickRound = time.Millisecond

// RunRound is StartRound for a caller that would only wait for the round. While rounds are quick, it runs the round
// on the calling goroutine, which saves two thread wakeups. It may therefore wait for the disk.
func (d *Directory) RunRound() {
	if c := &d.committer; !c.tryInline() {
		c.signal()
	}
}

// tryInline runs a round on the calling goroutine and reports true, if no round is in progress and the last one
// was a quick WAL commit (see committer.quick). It never runs one after any log has used write caching, because
// a stalled flush would delay the caller's appends that must not wait for a flush.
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
