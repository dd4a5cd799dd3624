package producers

import "slices"

// ForgetBelow removes all that the state has derived from the batches below an offset, except open transactions. The
// result does not depend on whether later batches were applied before or after the call. Repeating a call is free.
func (s *State) ForgetBelow(offset int64) {
	if offset == s.forgottenBelow {
		return
	}
	s.forgottenBelow = offset
	for id, p := range s.byID {
		if p.txnStart >= 0 && p.txnStart < offset {
			continue
		}
		p.n = int8(len(slices.DeleteFunc(p.batches[:p.n], func(b batch) bool { return b.lastOffset < offset })))
		if p.marker < offset {
			p.marker, p.epochMarker, p.coordinatorEpoch = -1, -1, -1
		}
		if p.n == 0 && p.marker < 0 && p.txnStart < 0 {
			delete(s.byID, id)
		}
	}
}
