package delivery

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Errors of acknowledgements.
var (
	// ErrInvalidAck means that an acknowledgement is malformed, or names offsets that were never delivered.
	ErrInvalidAck = errors.New("invalid acknowledgement")
	// ErrNotLocked means that the consumer does not hold the lock of a record.
	ErrNotLocked = errors.New("the member does not hold the record's lock, which may have expired")
	// ErrRenewalDisabled means that the group does not allow Renew.
	ErrRenewalDisabled = errors.New("lock renewal is disabled; set share.renew.acknowledge.enable=true for the group")
)

// AckType is a consumer's verdict on a record, as the protocol encodes it.
type AckType = int8

// The acknowledgement types.
const (
	Gap     AckType = iota // the offset has no record
	Accept                 // processed
	Release                // to be delivered again
	Reject                 // cannot be processed
	Renew                  // still being processed (KIP-1222)
)

// Ack acknowledges a range of offsets, with one type for all or one for each.
type Ack struct {
	First, Last int64
	Types       []AckType
}

// ValidateAcks returns ErrInvalidAck unless the ranges are well formed, ascending and disjoint. renewing is the
// request's IsRenewAck.
func ValidateAcks(acks []Ack, renewing bool) error {
	previous := int64(-1)
	for _, a := range acks {
		var why string
		switch {
		case a.First > a.Last || a.First <= previous:
			why = "the ranges must be ascending and must not overlap"
		case len(a.Types) != 1 && int64(len(a.Types))-1 != a.Last-a.First:
			why = "it needs one type, or one for each offset"
		case slices.Min(a.Types) < Gap || slices.Max(a.Types) > Renew:
			why = "unknown type"
		case !renewing && slices.Contains(a.Types, Renew):
			why = "a renewal requires IsRenewAck"
		default:
			previous = a.Last
			continue
		}
		return fmt.Errorf("%w of offsets %d to %d: %s", ErrInvalidAck, a.First, a.Last, why)
	}
	return nil
}

// Acknowledge applies all acks, or none. They must have passed ValidateAcks. It reports whether they depend on
// the next write; renewals do not.
func (p *Partition) Acknowledge(now time.Duration, owner Owner, acks []Ack) (needsWrite bool, err error) {
	return p.acknowledge(now, owner, acks, true)
}

// AcknowledgeOnClose is Acknowledge for the request that closes a session. Its releases start no backoff, because
// a client may release there the records that it has prefetched.
func (p *Partition) AcknowledgeOnClose(now time.Duration, owner Owner, acks []Ack) (needsWrite bool, err error) {
	return p.acknowledge(now, owner, acks, false)
}

func (p *Partition) acknowledge(now time.Duration, owner Owner, acks []Ack, backOff bool) (needsWrite bool, err error) {
	for _, a := range acks {
		if err := p.checkAck(now, owner, a); err != nil {
			return false, fmt.Errorf("offsets %d to %d: %w", a.First, a.Last, err)
		}
	}
	apply := func(first, last int64, t AckType) {
		first = max(first, p.acksFrom())
		if first > last {
			return
		}
		p.update(first, last, func(s *span) {
			if t == Renew {
				s.deadline = now + p.Rules.LockDuration
				return
			}
			s.outcome, s.exhausted = p.Rules.outcome(t, s.Deliveries)
			s.phase, s.failed = staged, backOff && t == Release
			p.dirty, needsWrite = true, true
		})
	}
	for _, a := range acks {
		from := 0
		for i, t := range a.Types {
			if t != a.Types[from] {
				apply(a.First+int64(from), a.First+int64(i)-1, a.Types[from])
				from = i
			}
		}
		apply(a.First+int64(from), a.Last, a.Types[from])
	}
	p.normalize()
	return needsWrite, nil
}

// acksFrom returns the offset below which acknowledgements are ignored. The verdict on a deleted record matters
// only with a dead-letter topic.
func (p *Partition) acksFrom() int64 {
	if p.Rules.DeadLetters {
		return 0
	}
	return p.logStart
}

func (p *Partition) checkAck(now time.Duration, owner Owner, a Ack) error {
	first := max(a.First, p.acksFrom())
	switch {
	case first > a.Last:
		return nil
	case first < p.StartOffset() || len(p.spans) == 0:
		return ErrNotLocked
	case a.Last >= p.end:
		return fmt.Errorf("%w: the last delivered offset is %d", ErrInvalidAck, p.end-1)
	}
	for i, next := p.find(first), first; next <= a.Last; i++ {
		if i == len(p.spans) || p.spans[i].First > next {
			return ErrNotLocked
		}
		s := &p.spans[i]
		if !s.held() || s.owner != owner || s.deadline <= now {
			return ErrNotLocked
		}
		next = s.Last + 1
	}
	if !p.Rules.Renewal && slices.Contains(a.Types, Renew) {
		return ErrRenewalDisabled
	}
	return nil
}

// outcome returns the state of a record after an acknowledgement, and whether it becomes a dead letter because
// of the delivery limit.
func (r Rules) outcome(t AckType, deliveries int16) (state State, exhausted bool) {
	switch {
	case t == Accept:
		return Acknowledged, false
	case t == Release && deliveries < r.DeliveryLimit:
		return Available, false
	case t == Gap || !r.DeadLetters:
		return Archived, false
	default:
		return Archiving, t == Release
	}
}

// Expire releases the records whose locks have expired, and returns their number.
func (p *Partition) Expire(now time.Duration) (records int64) {
	for i := range p.spans {
		if s := &p.spans[i]; s.held() && s.deadline <= now {
			records += s.Len()
			p.release(now, s, true)
		}
	}
	p.archiveDeleted()
	return records
}

// release ends a delivery that was not acknowledged.
func (p *Partition) release(now time.Duration, s *span, failed bool) {
	s.outcome, s.exhausted = p.Rules.outcome(Release, s.Deliveries)
	if s.outcome == Archiving {
		s.State, s.lock, p.dirty = Archiving, lock{phase: staged, outcome: Archiving}, true
		return
	}
	p.changed(Batch{First: s.First, Last: s.Last, State: s.outcome, Deliveries: s.Deliveries})
	s.failed = failed
	p.settle(now, s)
}

// Holds reports whether an owner has any lock.
func (p *Partition) Holds(owner Owner) bool {
	return slices.ContainsFunc(p.spans, func(s span) bool { return s.State == Acquired && s.owner == owner })
}

// Return is Abandon for an owner that has closed its session cleanly. Its records are available without a backoff.
func (p *Partition) Return(now time.Duration, owner Owner) {
	for i := range p.spans {
		if s := &p.spans[i]; s.held() && s.owner == owner && s.deadline > now {
			p.release(now, s, false)
		}
	}
	p.Abandon(now, owner)
}

// Abandon expires an owner's locks. The records that it has acknowledged expire if their write fails.
func (p *Partition) Abandon(now time.Duration, owner Owner) {
	for i := range p.spans {
		if s := &p.spans[i]; s.State == Acquired && s.owner == owner {
			s.deadline = now
		}
	}
	p.Expire(now)
}

// NextExpiry returns when the first lock expires, or false if no lock can.
func (p *Partition) NextExpiry() (at time.Duration, ok bool) {
	for i := range p.spans {
		if s := &p.spans[i]; s.held() && (!ok || s.deadline < at) {
			at, ok = s.deadline, true
		}
	}
	return at, ok
}
