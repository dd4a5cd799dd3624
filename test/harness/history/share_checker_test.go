package history

import (
	"slices"
	"testing"
	"time"
)

// delivered returns a delivery whose fetch took one second from the given second on.
func delivered(node int32, second int64) *delivery {
	return &delivery{value: "job", leader: shareLeader{node: node}, count: 1, requested: time.Unix(second, 0), received: time.Unix(second+1, 0)}
}

// acked adds an acknowledgment that was sent at the given second, and confirmed a second later.
func (d *delivery) acked(ack ackType, second int64) *delivery {
	d.ack, d.lockedUntil, d.confirmed = ack, time.Unix(second, 0), time.Unix(second+1, 0)
	return d
}

func TestShareCheckerFindsEachAnomaly(t *testing.T) {
	type all = []*delivery
	accepted, rejected := delivered(1, 10).acked(ackAccept, 20), delivered(1, 10).acked(ackReject, 20)
	unconfirmed := &delivery{value: "job", ack: ackAccept, received: time.Unix(1, 0)}
	waiting := delivered(1, 0).acked(ackRelease, 30)
	waiting.received = time.Unix(15, 0)
	retried := func(after time.Duration) *delivery {
		return &delivery{value: "job", count: 2, ack: ackAccept, received: time.Unix(10, 0).Add(after)}
	}
	forgotten, repeated := delivered(1, 0), delivered(2, 5).acked(ackRelease, 8)
	forgotten.count, repeated.leader.epoch = 2, 1
	undelayed := &delivery{value: "job", ack: ackAccept, stamp: time.Unix(10, 0), received: time.Unix(10, 0).Add(deliveryDelay / 2)}
	early, exhausted := []deadLetter{{"job", 1}}, []deadLetter{{"job", deliveryLimit}}

	for name, tc := range map[string]struct {
		deliveries all
		letters    []deadLetter
		aborted    bool
		lag        int64
		want       anomaly
	}{
		"released and accepted":         {deliveries: all{delivered(1, 0).acked(ackRelease, 10), accepted}},
		"delivered after its backoff":   {deliveries: all{delivered(1, 0).acked(ackRelease, 10), retried(retryBackoff)}},
		"a count that was not stored":   {deliveries: all{forgotten, repeated, accepted}},
		"a consumer died":               {deliveries: all{delivered(1, 0), accepted}},
		"a lost confirmation":           {deliveries: all{unconfirmed}},
		"a failed acceptance":           {deliveries: all{unconfirmed, accepted}},
		"a former leader also delivers": {deliveries: all{accepted, delivered(2, 15)}},
		"a duplicate dead letter":       {deliveries: all{rejected}, letters: slices.Repeat(early, 2)},
		"exhausted":                     {letters: exhausted},

		"delivered during its backoff": {deliveries: all{delivered(1, 0).acked(ackRelease, 10), retried(retryBackoff / 2)}, want: earlyDelivery},
		"delivered during its delay":   {deliveries: all{undelayed}, want: earlyDelivery},
		"never delivered":              {want: lostRecord},
		"only released":                {deliveries: all{waiting}, want: lostRecord},
		"rejected without a letter":    {deliveries: all{unconfirmed, rejected}, want: lostRecord},
		"delivered after acceptance":   {deliveries: all{accepted, delivered(2, 22)}, want: returnedRecord},
		"delivered after rejection":    {deliveries: all{rejected, delivered(1, 22)}, letters: early, want: returnedRecord},
		"accepted by two leaders":      {deliveries: all{accepted, delivered(2, 10).acked(ackAccept, 20)}, want: returnedRecord},
		"delivered while locked":       {deliveries: all{accepted, delivered(1, 15)}, want: twoLocks},
		"overlapping locks":            {deliveries: all{accepted, waiting}, want: twoLocks},
		"aborted and delivered":        {deliveries: all{accepted}, aborted: true, want: phantomRecord},
		"aborted and dead-lettered":    {letters: exhausted, aborted: true, want: phantomRecord},
		"a letter of another record":   {letters: []deadLetter{{"other", deliveryLimit}}, want: phantomRecord},
		"accepted and dead-lettered":   {deliveries: all{accepted}, letters: exhausted, want: wrongDeadLetter},
		"dead-lettered early":          {deliveries: all{waiting}, letters: early, want: wrongDeadLetter},
		"delivered beyond the limit":   {deliveries: all{{value: "job", count: deliveryLimit + 1}}, letters: exhausted, want: overLimit},
		"the start offset is behind":   {deliveries: all{accepted}, lag: 1, want: remainingLag},
	} {
		p, at := partition{"jobs", 0}, place{"jobs", 0, 7}
		h := shareHistory{
			deliveries: map[place]all{at: tc.deliveries}, deadLetters: map[place][]deadLetter{at: tc.letters},
			drained: map[partition]int64{p: 8}, starts: map[partition]int64{p: 8 - tc.lag}, waits: true,
		}
		if !tc.aborted {
			h.committed = map[place]string{at: "job"}
		}
		var got anomaly
		for _, f := range h.check() {
			got += f.anomaly
		}
		if got != tc.want {
			t.Errorf("%s: found %q, want %q", name, got, tc.want)
		}
	}
}
