package quota

import (
	"math"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/rate"
)

// Client has the quotas of one client. A nil Client has none. Its methods may be called from any goroutine.
type Client struct {
	q              *Quotas
	table          *table
	user, clientID string
	limits         [Kinds]limit
}

// limit is one quota. Without an account there is no quota.
type limit struct {
	rate    float64 // a second
	account *rate.Bucket
}

// limit returns the current quota, which may have changed since the Client was made.
func (c *Client) limit(k Kind) limit {
	if c == nil {
		return limit{}
	}
	if c = c.q.Client(c, c.user, c.clientID); c == nil {
		return limit{}
	}
	return c.limits[k]
}

// span returns how long an empty bucket takes to fill.
func (q *Quotas) span(k Kind) time.Duration {
	if k == Mutation {
		return time.Duration(q.o.MutationWindows) * q.o.MutationWindow
	}
	return time.Duration(max(q.o.Windows-1, 1)) * q.o.Window
}

// Charge counts n, and returns how long the client must wait, 0 if it has not exceeded its quota. For the time of its requests
// the wait is one window at most.
func (c *Client) Charge(k Kind, n float64) time.Duration {
	wait, _ := c.charge(k, n, true)
	if k == Request && wait > 0 {
		wait = min(wait, c.q.o.Window)
	}
	return wait
}

// Take counts n and returns true, and how long the client must wait afterwards. While the quota is exceeded it counts nothing, and returns how
// long the client must wait before it asks again.
func (c *Client) Take(k Kind, n float64) (time.Duration, bool) { return c.charge(k, n, false) }

func (c *Client) charge(k Kind, n float64, force bool) (time.Duration, bool) {
	l := c.limit(k)
	if l.account == nil {
		return 0, true
	}
	span, most := c.q.span(k), rate.LongestWait
	if k == Request { // one long request must not throttle the client for the next hour
		most = 2 * span
	}
	return l.account.Charge(time.Since(c.q.began), span, most, l.rate, n, force)
}

// Left returns how much the client may use at once, and how much more with each second. left is negative if the client has
// exceeded its quota. limited is false if there is no quota.
func (c *Client) Left(k Kind) (left, rate float64, limited bool) {
	l := c.limit(k)
	if l.account == nil {
		return 0, 0, false
	}
	return l.account.Left(time.Since(c.q.began), c.q.span(k), l.rate), l.rate, true
}

// Most returns how much a client that was idle may use at once.
func (c *Client) Most(k Kind) float64 {
	l := c.limit(k)
	if l.account == nil {
		return math.MaxFloat64
	}
	return l.rate * c.q.span(k).Seconds()
}
