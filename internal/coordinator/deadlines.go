package coordinator

import "time"

// nextDeadline returns when the shard must check its waiting replies, or append refused records again; zero if there are none.
func (s *shard[M]) nextDeadline(now time.Time) time.Time {
	var at time.Time
	if s.inFlight == 0 && len(s.batches) > 0 {
		at = s.refused.Add(refusedRetry)
	}
	for b := range s.uncommitted {
		if len(b.replies) > 0 && (at.IsZero() || b.replies[0].deadline.Before(at)) {
			at = b.replies[0].deadline
		}
	}
	if check := now.Add(isolationCheck); at.After(check) {
		return check
	}
	return at
}

// expireReplies calls the replies that have waited too long. Their records may still commit.
func (s *shard[M]) expireReplies(now time.Time) {
	for b := range s.uncommitted {
		for len(b.replies) > 0 && !b.replies[0].deadline.After(now) {
			late := b.replies[0]
			b.replies = b.replies[1:]
			if late.reads {
				late.reply(ErrUncommitted)
				continue
			}
			s.r.metrics.timeouts.Inc()
			late.reply(ErrTimedOut)
		}
	}
}
