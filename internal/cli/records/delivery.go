package records

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

const (
	// afterInterrupt is how long acknowledgements may stay out once a person has said stop, and drainLimit how long they may take in all.
	afterInterrupt = time.Second
	drainLimit     = 5 * time.Second
)

// Delivery watches the acknowledgements of records. If a record may have been written, the client library repeats it for ever, because
// it cannot know whether a later record would be a duplicate. If no broker answers, only closing the client ends that. Any goroutine
// may call Sent and Acked.
type Delivery struct {
	timeout time.Duration // of the command
	limit   time.Duration // how long none may come while records wait for one
	began   time.Time
	// throttled is until when a quota keeps the client silent.
	throttled func() time.Time
	// answered is when a broker has last answered to a write.
	answered func() time.Time

	waiting atomic.Int64 // records without an acknowledgement
	lastAck atomic.Int64 // when the last one came, or the first record that waits was sent: nanoseconds after began
	gaveUp  atomic.Bool  // none came for too long
}

// NewDelivery watches the records of a command.
func NewDelivery(c *command.Client) *Delivery {
	return &Delivery{timeout: c.Timeout, limit: ackTimeout(c.Timeout), began: time.Now(), throttled: c.ThrottledUntil, answered: c.WriteAnswered}
}

// ackTimeout is how long no acknowledgement may come: longer than the tries of a record take if the broker answers them.
func ackTimeout(timeout time.Duration) time.Duration { return max(time.Second, timeout*5/4) }

// Sent is called before a record is handed to the client.
func (d *Delivery) Sent() {
	if d.waiting.Load() == 0 {
		d.lastAck.Store(int64(time.Since(d.began))) // before Watch can see that a record waits
	}
	d.waiting.Add(1)
}

// Acked is called with the outcome of a record, whatever it is.
func (d *Delivery) Acked() {
	d.lastAck.Store(int64(time.Since(d.began)))
	d.waiting.Add(-1)
}

// Watch calls giveUp if the cluster has fallen silent, and returns then or when done is closed. Once ctx has ended, it is given less time.
func (d *Delivery) Watch(ctx context.Context, done <-chan struct{}, giveUp func()) {
	tick := time.NewTicker(min(max(d.limit/10, 10*time.Millisecond), 250*time.Millisecond))
	defer tick.Stop()
	stop := ctx.Done()
	var stopped time.Time
	for {
		select {
		case <-done:
			return
		case <-stop:
			stopped, stop = time.Now(), nil
		case <-tick.C:
		}
		now, waits := time.Now(), d.waiting.Load() > 0 // before lastAck, which belongs to the records that wait
		heard := d.began.Add(time.Duration(d.lastAck.Load()))
		if until := d.throttled(); until.After(heard) {
			heard = until
		}
		// The library tries again at an error, and tells it in the end: later than it would where each try takes a long way.
		if at := d.answered(); stopped.IsZero() && at.After(heard) {
			if last := heard.Add(3 * d.limit); at.After(last) {
				at = last
			}
			heard = at
		}
		quiet, limit := now.Sub(heard), d.limit
		if !stopped.IsZero() {
			quiet, limit = min(quiet, now.Sub(stopped)), min(limit, afterInterrupt)
		}
		if waits && quiet > limit || !stopped.IsZero() && now.Sub(stopped) > drainLimit {
			d.gaveUp.Store(true)
			giveUp()
			return
		}
	}
}

// Failure words why records, of which one has the given size, were not taken; nil if they were.
func (d *Delivery) Failure(c *command.Client, topic string, err error, size int) error {
	switch {
	case d.gaveUp.Load():
		return fmt.Errorf("cannot write to %s: no acknowledgment within %v; check 'chronik-server cluster status'", topic, d.timeout)
	case err != nil:
		return writeError(c, topic, err, size)
	}
	return nil
}
