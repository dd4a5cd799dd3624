package command

import (
	"context"
	"errors"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// lostAfter is how long every login may be refused before a command ends that has been let in. A node learns of another's new user within a second.
const lostAfter = 2 * time.Second

// observer sees what the client library does, for errors that do not tell.
type observer struct {
	answered    atomic.Int32 // the last API that has answered, plus 1
	written     latest       // when a broker has answered to a write
	throttled   latest       // until when a broker has the client wait for a quota
	certificate atomic.Pointer[error]

	refusing atomic.Pointer[time.Time] // since when every login is refused; nil: none is
	lost     atomic.Pointer[string]    // the node at which that has become too long
	stop     context.CancelFunc        // ends the command then: the library would try for ever
}

// latest is the latest of some times.
type latest struct{ at atomic.Pointer[time.Time] }

func (l *latest) add(t time.Time) {
	for before := l.at.Load(); (before == nil || t.After(*before)) && !l.at.CompareAndSwap(before, &t); before = l.at.Load() {
	}
}

// get returns the zero time if there was none.
func (l *latest) get() time.Time {
	if t := l.at.Load(); t != nil {
		return *t
	}
	return time.Time{}
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (o *observer) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if kmsg.Key(key) == kmsg.Produce && err == nil {
		o.written.add(time.Now())
	}
	switch kmsg.Key(key) {
	case kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.Metadata, kmsg.Heartbeat:
	default:
		o.answered.Store(int32(key) + 1)
	}
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (o *observer) OnBrokerThrottle(_ kgo.BrokerMetadata, wait time.Duration, _ bool) {
	o.throttled.add(time.Now().Add(wait))
}

// ThrottledUntil is until when the cluster has this client wait, because its user or client id is above a quota; a time in the past if it does not.
func (c *Client) ThrottledUntil() time.Time { return c.observer.throttled.get() }

// WriteAnswered is when a broker has last answered to a write, be it with an error.
func (c *Client) WriteAnswered() time.Time { return c.observer.written.get() }

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (o *observer) OnBrokerConnect(to kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if told := certificateError(addressOf(to), err); told != nil {
		o.certificate.Store(&told)
	}
	switch now := time.Now(); {
	case err == nil:
		o.refusing.Store(nil)
	case errors.Is(err, kerr.SaslAuthenticationFailed) && !o.refusing.CompareAndSwap(nil, &now):
		if since := o.refusing.Load(); since != nil && now.Sub(*since) > lostAfter {
			at := addressOf(to)
			o.lost.Store(&at)
			o.stop()
		}
	}
}

func addressOf(b kgo.BrokerMetadata) string {
	return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
}
