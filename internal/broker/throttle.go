package broker

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/quota"
)

// A client that exceeds a quota still gets its response immediately. The response carries the throttle time,
// and the connection is muted for that long (KIP-219).
//
// Produce bytes are charged after the records are appended, and Fetch bytes before they are sent. While the
// fetch quota is exceeded, responses have no records, and the client fetches them again. Request time is
// charged for all APIs, except for a Produce with acks=0, which has no response.

// anonymous is the user name of unauthenticated clients.
const anonymous = "ANONYMOUS"

// throttles counts the throttled requests and their throttle times, by quota.
type throttles struct {
	requests, seconds [quota.Kinds]prometheus.Counter
}

func newThrottles(r prometheus.Registerer) *throttles {
	label := []string{"quota"}
	requests := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "chronik_client_throttled_requests_total", Help: "Requests throttled because the client exceeded a quota, by quota.",
	}, label)
	seconds := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "chronik_client_throttle_seconds_total", Help: "Throttle time returned to clients that exceeded a quota, by quota.",
	}, label)
	r.MustRegister(requests, seconds)
	t := &throttles{}
	for k := range quota.Kinds {
		t.requests[k], t.seconds[k] = requests.WithLabelValues(k.String()), seconds.WithLabelValues(k.String())
	}
	return t
}

// mute throttles a client for a quota, and returns the throttle time for its response in milliseconds.
func (b *Broker) mute(c *listener.Client, k quota.Kind, wait time.Duration) int32 {
	if wait <= 0 {
		return 0
	}
	millis := (wait + time.Millisecond - 1) / time.Millisecond
	c.Mute(millis * time.Millisecond)
	b.throttles.requests[k].Inc()
	b.throttles.seconds[k].Add((millis * time.Millisecond).Seconds())
	return int32(millis)
}

// charge charges a request's processing time to the client's quota. If that quota or the controller's mutation
// quota requires a wait, it mutes the connection and sets the response's throttle time.
func (b *Broker) charge(c *listener.Client, q *quota.Client, local, mutations time.Duration, resp kmsg.Response) {
	kind, wait := quota.Request, chargeTime(q, local)
	if mutations > wait {
		kind, wait = quota.Mutation, mutations
	}
	if wait == 0 {
		return
	}
	millis := b.mute(c, kind, wait)
	if r, ok := resp.(kmsg.SetThrottleResponse); ok {
		r.SetThrottle(millis)
	}
}

// chargeTime charges processing time, in percent of a core, and returns how long the client must wait.
func chargeTime(q *quota.Client, d time.Duration) time.Duration {
	return q.Charge(quota.Request, 100*d.Seconds())
}

// throttleProduce charges the bytes and the processing time of requests that have been appended.
func (s *session) throttleProduce(requests []produceRequest) {
	each := s.pending.local / time.Duration(len(requests))
	for i := range requests {
		r := &requests[i]
		r.throttle = 0
		if r.quota == nil {
			continue
		}
		kind, wait := quota.Produce, r.quota.Charge(quota.Produce, float64(r.size))
		if r.body.Acks != acksNone {
			if w := chargeTime(r.quota, each); w > wait {
				kind, wait = quota.Request, w
			}
		}
		r.throttle = s.broker.mute(s.client, kind, wait)
	}
}

// throttle charges the bytes and the processing time of a fetch. It returns true if the response must have no
// records.
func (set *fetchSet) throttle(w *fetchWait) (empty bool) {
	if w.quota == nil {
		return false
	}
	// A fetch that exceeds only the request time quota still gets its records, and the client is throttled
	// afterward. An empty response costs as much time as a full one, so a client with a backlog would otherwise
	// never get any records.
	kind, wait := quota.Request, chargeTime(w.quota, w.localTime())
	bytes := 0
	for _, f := range set.chosen {
		bytes += f.bytes
	}
	more, taken := w.quota.Take(quota.Fetch, float64(bytes))
	if more > wait {
		kind, wait = quota.Fetch, more
	}
	w.throttled = set.broker.mute(w.session.client, kind, wait)
	return !taken
}

// respondEmpty responds without any partition, to a fetch that exceeds its quota or whose SASL session has
// expired. Its fetch session does not change. A new session is dropped, because its first response must list
// all partitions.
func (set *fetchSet) respondEmpty(w *fetchWait) {
	for _, f := range set.chosen {
		f.release()
	}
	if set.id != 0 && set.epoch == 1 {
		set.broker.sessions.remove(set.id)
		w.sessionID = 0
	}
	encodeFetch(set.broker, w.slot, &w.fetchCall, nil)
}
