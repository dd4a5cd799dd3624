package cluster

import (
	"time"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// sessionTiming is the heartbeat interval and the session timeout that a node applies to its own session.
//
// The controller fences by its own settings, so they limit those of every node. With a longer interval, a broker would be
// fenced between its heartbeats. With a longer timeout, its lease would outlast its leadership.
type sessionTiming struct {
	interval, timeout time.Duration
}

func (c *Cluster) sessionTiming() sessionTiming {
	if t := c.followed.Load(); t != nil {
		return *t
	}
	return sessionTiming{c.opts.Timing.Beat, c.opts.Timing.Session}
}

func (c *Cluster) beatInterval() time.Duration { return c.sessionTiming().interval }

func (c *Cluster) sessionTimeout() time.Duration { return c.sessionTiming().timeout }

// followController applies the settings in a heartbeat response, and reports whether the timing has changed. Unless the image is
// current, it does not raise the timeout, which could revive a lease that an earlier controller has ended.
func (c *Cluster) followController(r *clusterv1.BeatReply, imageIsCurrent bool) bool {
	before := c.sessionTiming()
	t := sessionTiming{limitTo(c.opts.Timing.Beat, r.GetIntervalMs()), limitTo(c.opts.Timing.Session, r.GetSessionMs())}
	if t == before || t.timeout > before.timeout && !imageIsCurrent {
		return false
	}
	c.followed.Store(&t)
	c.log.Info("adjusted session timing to the controller's settings", "heartbeat_interval", t.interval, "session_timeout", t.timeout)
	return true
}

// limitTo ignores a limit of 0, which the controller of an earlier release sends.
func limitTo(own time.Duration, limitMillis uint32) time.Duration {
	if limitMillis == 0 {
		return own
	}
	return min(own, time.Duration(limitMillis)*time.Millisecond)
}
