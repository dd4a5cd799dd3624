package listener

import "time"

// Timing breaks down the time until a response was complete, for one request or for several requests of one API
// that were served together. The listener adds the time until the response is written.
type Timing struct {
	Key      int16
	Requests int
	Bytes    int       // of their responses
	Read     time.Time // Client.ReadAt when they were served

	Queue  time.Duration // from Read until serving started
	Local  time.Duration // spent serving them
	Remote time.Duration // spent waiting for an event: a flush, new records, or another broker
}

// maxTimings is how many separate timings a slot keeps. A run of small responses may cover thousands of
// requests, and stays in memory if the client does not read it. Each timing is larger than such a response.
const maxTimings = 64

// Time records the timing of the slot's requests, for Handler.Responded. The goroutine that completes the slot
// calls it before Done. Beyond maxTimings, requests of one API are reported with their mean time.
func (s *Slot) Time(t Timing) {
	if len(s.timings) >= maxTimings {
		for i := len(s.timings) - 1; i >= 0; i-- {
			if s.timings[i].Key == t.Key {
				s.timings[i].add(&t)
				return
			}
		}
	}
	s.timings = append(s.timings, t)
}

// add makes t the mean timing of its own requests and those of o.
func (t *Timing) add(o *Timing) {
	n := t.Requests + o.Requests
	if n == 0 {
		return
	}
	mean := func(own, other time.Duration) time.Duration {
		return own + (other-own)*time.Duration(o.Requests)/time.Duration(n)
	}
	t.Read = t.Read.Add(mean(0, o.Read.Sub(t.Read)))
	t.Queue, t.Local, t.Remote = mean(t.Queue, o.Queue), mean(t.Local, o.Local), mean(t.Remote, o.Remote)
	t.Requests, t.Bytes = n, t.Bytes+o.Bytes
}

// Time is Slot.Time for responses that were appended to Out.
func (c *Client) Time(t Timing) { c.run.Time(t) }

// ReadAt returns when the requests that are being served were read. Only the reader may call it.
func (c *Client) ReadAt() time.Time { return c.readAt }

// reportTimings passes the timings of a slot that has been written, or never will be, to Handler.Responded.
func (s *Slot) reportTimings() {
	if len(s.timings) == 0 {
		return
	}
	now := time.Now()
	for i := range s.timings {
		t := &s.timings[i]
		s.client.listener.opts.Handler.Responded(t, now.Sub(t.Read))
	}
}
