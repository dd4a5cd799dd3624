package storage

import "time"

// quickRound is the longest WAL commit after which RunRound may run the next round inline. Next to a longer
// commit, the cost of waking the committer's goroutine is negligible.
const quickRound = 5 * time.Millisecond

// RunRound starts a flush round for a caller that would wait for it anyway. If tryInline allows, the round runs
// on the calling goroutine, which saves two thread wakeups, so RunRound may wait for the disk. Otherwise
// RunRound wakes the committer and returns.
func (d *Directory) RunRound() {
	if c := &d.committer; !c.tryInline() {
		c.signal()
	}
}

// tryInline runs a round on the calling goroutine, and reports whether it did. It declines if committer.round
// is held or committer.quick is not set. It also declines once any log has used write caching, because a
// stalled flush would delay the caller's next appends to such a log, which must not wait for a flush.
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
	if !c.quick || c.ended {
		return false
	}
	c.doRound()
	if !c.timed || c.shouldGrowWAL() {
		c.signal()
	}
	return true
}

// endInlineRounds waits for a running inline round and prevents further ones, so that none overlaps Close.
func (c *committer) endInlineRounds() {
	c.round.Lock()
	defer c.round.Unlock()
	c.ended = true
}
