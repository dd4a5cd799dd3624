package replication

import (
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// copied has new replicas copied until a time, by several streams and on a disk that took so long for each MiB, and returns how many MiB that were. clients is
// how many MiB they write a second.
func copied(j *joining, began, until time.Time, streams int, took time.Duration, clients float64) float64 {
	next := make([]time.Time, streams)
	for i := range next {
		next[i] = began
		if j.last.After(began) {
			next[i] = j.last
		}
	}
	for n := 0; ; n++ {
		i := 0
		for k, t := range next {
			if t.Before(next[i]) {
				i = k
			}
		}
		now := next[i].Add(took)
		if now.After(until) {
			return float64(n)
		}
		next[i] = now.Add(j.took(1<<20, took, uint64(now.Sub(began).Seconds()*clients*(1<<20)), now))
	}
}

// While clients write, new replicas are copied at a steady rate, however many streams there are and however much clients write, and after a while faster and faster.
func TestNewReplicasLeaveTheDiskToClients(t *testing.T) {
	const rate = joiningRate >> 20
	for _, clients := range []float64{0.01, 30} {
		for _, streams := range []int{2, 7} {
			var j joining
			began, before := time.Now(), time.Duration(0)
			for _, c := range []struct {
				until time.Duration
				rate  float64 // on average since the last one
			}{
				{10 * time.Second, rate},
				{joiningPatience, rate},
				{2 * joiningPatience, rate * 1.5},
			} {
				got := copied(&j, began, began.Add(c.until), streams, 7*time.Millisecond, clients) / (c.until - before).Seconds()
				if got < 0.9*c.rate || got > 1.1*c.rate {
					t.Errorf("%d streams, clients write %v MiB/s: %.1f MiB/s until %v, want %.1f", streams, clients, got, c.until, c.rate)
				}
				before = c.until
			}
		}
	}
}

// A disk that takes 10 ms to write and flush a MiB is not a slow one: a broker that copies from two others keeps its rate on it.
func TestNewReplicasOnAnOrdinaryDisk(t *testing.T) {
	const rate = joiningRate >> 20
	var j joining
	began := time.Now()
	if got := copied(&j, began, began.Add(joiningPatience), 2, 10*time.Millisecond, 10) / joiningPatience.Seconds(); got < 0.9*rate {
		t.Errorf("%.1f MiB/s, want %d", got, rate)
	}
}

// A disk that writes and flushes a MiB in half a millisecond copies a terabyte in less than an hour from the start,
// and still leaves most of its time to clients.
func TestNewReplicasOnAFastDisk(t *testing.T) {
	for _, streams := range []int{1, 7} {
		var j joining
		began := time.Now()
		if got := copied(&j, began, began.Add(10*time.Second), streams, 500*time.Microsecond, 10) / 10; got < 380 || got > 420 {
			t.Errorf("%d streams: %.1f MiB/s, want 400", streams, got)
		}
	}
}

// A configured rate is shared by all streams, and does not grow.
func TestNewReplicasAtAFixedRate(t *testing.T) {
	var j joining
	now := time.Now()
	j.atRate(0, 2<<20, now.Add(joiningAhead))
	for i, want := range []time.Duration{500 * time.Millisecond, time.Second, 1500 * time.Millisecond} {
		if got := j.atRate(1<<20, 2<<20, now); got != want {
			t.Errorf("stream %d waits for %v, want %v", i, got, want)
		}
	}
	if got := j.atRate(1<<20, 2<<20, now.Add(time.Hour)); got != 500*time.Millisecond-joiningAhead {
		t.Errorf("an hour later, a stream waits for %v", got)
	}
}

// While nobody writes, new replicas are copied as fast as it goes, after a moment in which that is found out.
func TestNewReplicasOfAQuietBroker(t *testing.T) {
	var j joining
	now := time.Now()
	copied(&j, now, now.Add(clientsGone+time.Second), 2, time.Millisecond, 0)
	if rest := j.took(joiningBytes, time.Second, 0, j.last); rest != 0 {
		t.Errorf("waits for %v though nobody writes", rest)
	}
	if rest := j.took(joiningBytes, time.Millisecond, 1, j.last); rest <= 0 {
		t.Error("does not wait though clients write again")
	}
}

// A disk is left to clients most of the time, and for less after a while. A single wait is bounded.
func TestNewReplicasOnASlowDisk(t *testing.T) {
	for _, c := range []struct{ took, after, want time.Duration }{
		{50 * time.Millisecond, 0, 200 * time.Millisecond},
		{50 * time.Millisecond, joiningPatience, 200 * time.Millisecond},
		{50 * time.Millisecond, 5 * joiningPatience, 40 * time.Millisecond},
		{time.Minute, 0, longestRest},
	} {
		var j joining
		began, written := time.Now(), uint64(0)
		for after := time.Duration(0); after < c.after; after += joiningPatience / 2 {
			written++
			j.took(1, 0, written, began.Add(after))
		}
		if got := j.took(1, c.took, written+1, began.Add(c.after)); got.Round(time.Millisecond) != c.want {
			t.Errorf("%v after %v of the disk's time, %v after the begin, want %v", got, c.took, c.after, c.want)
		}
	}
}

// When a replica has nearly caught up, writes begin to wait for it. They do not wait for what other replicas on its broker still have to copy.
func TestWritesDoNotWaitForOthersThatCatchUp(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		orders, large := b.topic("orders", map[string]string{"write.caching": "true"}), b.topic("large", nil)
		b.away(3, func() {
			for i := range 20 {
				if i%4 == 0 {
					b.write(1, "orders", strings.Repeat("x", 1<<20))
				}
				b.write(1, "large", strings.Repeat("y", 1<<20))
			}
		})
		b.nodes[3].disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "large-0/*.log", Delay: 300 * time.Millisecond})
		for len(b.image().Partition(orders, 0).ISR) < 3 {
			began := time.Now()
			b.acked(orders, "orders", "z")
			if took := time.Since(began); took > 100*time.Millisecond {
				t.Fatalf("a write waits for %v", took)
			}
			time.Sleep(5 * time.Millisecond)
		}
		if len(b.image().Partition(large, 0).ISR) == 3 {
			t.Error("the other topic was as quick")
		}
		b.untilInSync(large)
	}, func(b *brokers) { b.isrTime = 200 * time.Millisecond })
}

// A new replica is copied within a quota, which others use up. When it has nearly caught up, writes begin to wait for it, and it does not wait for the quota.
func TestWritesDoNotWaitForAThrottledReplica(t *testing.T) {
	for _, side := range []string{"leader", "follower"} {
		threeBrokers(t, func(t *testing.T, b *brokers) {
			configs := map[string]string{side + ".replication.throttled.replicas": "*"}
			orders, large := b.topic("orders", configs), b.topic("large", configs)
			b.away(3, func() {
				for i := range 20 {
					if i%4 == 0 {
						b.write(1, "orders", strings.Repeat("x", 1<<20))
					}
					b.write(1, "large", strings.Repeat("y", 1<<20))
				}
			})
			b.nodes[3].disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "orders-0/*.log", Delay: 8 * time.Millisecond})
			for began := time.Now(); len(b.image().Partition(orders, 0).ISR) < 3; time.Sleep(5 * time.Millisecond) {
				wrote := time.Now()
				b.acked(orders, "orders", "z")
				if took := time.Since(wrote); took > 100*time.Millisecond {
					t.Errorf("%s: a write waits for %v after %v", side, took, wrote.Sub(began))
				}
			}
			b.untilInSync(large)
		}, func(b *brokers) { b.leaderRate, b.followerRate, b.isrTime = 1<<20, 1<<20, 200*time.Millisecond })
	}
}
