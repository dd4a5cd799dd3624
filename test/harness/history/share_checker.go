package history

import (
	"fmt"
	"slices"
	"time"
)

const (
	lostRecord      anomaly = "lost record"         // a record is neither accepted nor dead-lettered
	returnedRecord  anomaly = "returned record"     // a record was delivered after a confirmed acceptance or rejection
	twoLocks        anomaly = "two locks"           // a leader delivered a record that it had locked for another consumer
	phantomRecord   anomaly = "phantom record"      // a delivery or dead letter matches no committed record
	wrongDeadLetter anomaly = "wrong dead letter"   // a dead letter was accepted, or neither rejected nor exhausted
	overLimit       anomaly = "too many deliveries" // a delivery count exceeds the limit
	earlyDelivery   anomaly = "early delivery"      // a record was delivered during its delay or backoff
	remainingLag    anomaly = "remaining lag"       // a start offset is below the end of the drained queue
)

// ackType is the protocol's acknowledgment type.
type ackType int8

const (
	ackGap ackType = iota
	ackAccept
	ackRelease
	ackReject
)

// delivery is one acquisition of an offset, as its consumer saw it.
type delivery struct {
	place
	value    string // "": the offset has no record
	stamp    time.Time
	consumer string
	leader   shareLeader
	count    int

	requested, received time.Time // the leader acquired the record between the two
	lockedUntil         time.Time // the leader must have kept the lock this long; zero if unknown

	ack       ackType   // ackGap also if none was sent, or if the leader denied it
	confirmed time.Time // zero if the outcome of ack is unknown
}

// shareLeader is a partition's leader in one epoch.
type shareLeader struct{ node, epoch int32 }

func (d *delivery) String() string {
	const layout = "04:05.000"
	return fmt.Sprintf("{delivery %d to %s by node %d in epoch %d between %s and %s, locked until %s, acknowledgment type %d, confirmed %s}",
		d.count, d.consumer, d.leader.node, d.leader.epoch, d.requested.Format(layout), d.received.Format(layout),
		d.lockedUntil.Format(layout), d.ack, d.confirmed.Format(layout))
}

// final reports whether the leader confirmed that the record will not be delivered again.
func (d *delivery) final() bool {
	return !d.confirmed.IsZero() && (d.ack == ackAccept || d.ack == ackReject)
}

// excludes reports whether the same node certainly had the record locked for other while it was locked for d.
func (d *delivery) excludes(other *delivery) bool {
	if d.leader.node != other.leader.node || !other.received.Before(d.lockedUntil) {
		return false
	}
	return other.requested.After(d.received) || other.lockedUntil.After(other.received) && other.lockedUntil.After(d.received)
}

// backsOff reports whether d is a confirmed release whose backoff had not ended when other was delivered. A delivery
// by an earlier leader can have a higher count, because a count is not durable until its delivery has ended.
func (d *delivery) backsOff(other *delivery) bool {
	released := d.ack == ackRelease && !d.confirmed.IsZero()
	later := other.count > d.count && other.leader.epoch >= d.leader.epoch && other.received.After(d.received)
	return released && later && other.received.Before(d.lockedUntil.Add(retryBackoff<<(d.count-1)))
}

// deadLetter is a record of the dead-letter topic.
type deadLetter struct {
	value string
	count int // of deliveries
}

// shareHistory is what the consumers of a queue saw, and what was stored after they had drained it.
type shareHistory struct {
	deliveries  map[place][]*delivery
	committed   map[place]string
	deadLetters map[place][]deadLetter // by the place of the original
	drained     map[partition]int64    // the log ends when the lag was 0; delayed requests may append more
	starts      map[partition]int64    // the group's start offsets
	waits       bool                   // the group has a backoff and a delay
}

func (h *shareHistory) check() (found []finding) {
	report := func(a anomaly, at place) {
		found = append(found, finding{a, fmt.Sprintf("%v with value %q has the dead letters %v and %v",
			at, h.committed[at], h.deadLetters[at], h.deliveries[at])})
	}
	for at := range h.committed {
		if at.offset < h.drained[partition{at.topic, at.partition}] && h.lost(at) {
			report(lostRecord, at)
		}
	}
	for at := range h.deliveries {
		if a := h.checkDeliveries(at); a != "" {
			report(a, at)
		}
	}
	for at := range h.deadLetters {
		if a := h.checkDeadLetters(at); a != "" {
			report(a, at)
		}
	}
	for p, end := range h.drained {
		if h.starts[p] < end {
			found = append(found, finding{remainingLag, fmt.Sprintf("%v starts at %d, and was drained up to %d", p, h.starts[p], end)})
		}
	}
	return found
}

// acknowledged reports whether an acknowledgment of a record may have taken effect, and whether one certainly has.
func (h *shareHistory) acknowledged(at place, ack ackType) (possibly, certainly bool) {
	for _, d := range h.deliveries[at] {
		if d.ack == ack {
			possibly, certainly = true, certainly || !d.confirmed.IsZero()
		}
	}
	return possibly, certainly
}

func (h *shareHistory) lost(at place) bool {
	possiblyAccepted, _ := h.acknowledged(at, ackAccept)
	_, rejected := h.acknowledged(at, ackReject)
	return len(h.deadLetters[at]) == 0 && (rejected || !possiblyAccepted)
}

func (h *shareHistory) checkDeliveries(at place) anomaly {
	for _, d := range h.deliveries[at] {
		another := func(is func(*delivery) bool) bool {
			return slices.ContainsFunc(h.deliveries[at], func(other *delivery) bool { return other != d && is(other) })
		}
		switch {
		case d.value != h.committed[at]:
			return phantomRecord
		case d.count > deliveryLimit:
			return overLimit
		case another(d.excludes):
			return twoLocks
		case h.waits && (d.received.Before(d.stamp.Add(deliveryDelay)) || another(d.backsOff)):
			return earlyDelivery
		case d.final() && another(func(other *delivery) bool { return other.final() || other.requested.After(d.confirmed) }):
			return returnedRecord
		}
	}
	return ""
}

func (h *shareHistory) checkDeadLetters(at place) anomaly {
	_, accepted := h.acknowledged(at, ackAccept)
	possiblyRejected, _ := h.acknowledged(at, ackReject)
	value, committed := h.committed[at]
	for _, letter := range h.deadLetters[at] {
		switch {
		case !committed || letter.value != value:
			return phantomRecord
		case accepted || !possiblyRejected && letter.count < deliveryLimit:
			return wrongDeadLetter
		}
	}
	return ""
}
