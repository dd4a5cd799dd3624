package cluster

import (
	"log/slog"
	"testing"
	"time"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A Kafka cluster may set the timing only on its brokers, because the controller's default is long enough there.
func TestBrokerFollowsTheControllersShorterTiming(t *testing.T) {
	for _, interval := range []time.Duration{100 * time.Millisecond, 3 * time.Second} {
		threeBrokers(t, func(t *testing.T, w *world, leader *node) {
			n := w.followers(leader)[0]
			n.stop()
			n.adjust = func(o *Options) { o.Timing.Beat, o.Timing.Session = interval, 18*time.Second }
			n.start()
			w.awaitReady(5 * time.Second)
			for range 40 {
				time.Sleep(100 * time.Millisecond)
				if _, fenced := leader.shows(n.id); fenced || !n.c.Lease() {
					t.Fatalf("interval %v: fenced %t, lease %t", interval, fenced, n.c.Lease())
				}
			}
			w.net.Isolate(hostName(n.id))
			w.within(time.Second, "the isolated broker is fenced", func() bool { _, fenced := leader.shows(n.id); return fenced })
			if n.c.Lease() {
				t.Errorf("interval %v: the fenced broker still has its lease", interval)
			}
			w.within(time.Second, "the broker is cut off", n.c.CutOff)
		})
	}
}

func TestSessionTimeoutRisesOnlyWithACurrentImage(t *testing.T) {
	c := &Cluster{log: slog.New(slog.DiscardHandler)}
	c.opts.Timing.Session = 9 * time.Second
	for i, step := range []struct {
		ofController uint32
		current      bool
		want         int64
	}{
		{0, true, 9000}, {450, false, 450}, {2000, false, 450}, {2000, true, 2000}, {18000, true, 9000},
	} {
		c.followController(&clusterv1.BeatReply{SessionMs: step.ofController}, step.current)
		if got := c.sessionTimeout().Milliseconds(); got != step.want {
			t.Errorf("step %d: the timeout is %d ms, want %d", i, got, step.want)
		}
	}
}
