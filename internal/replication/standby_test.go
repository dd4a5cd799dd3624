package replication

import (
	"testing"
	"testing/synctest"
	"time"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A connection and its handshake take longer than all else that writes wait for when a leader hands over.
func TestANewLeaderIsFollowedOnStreamsThatAreOpen(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("orders", nil)
		var want []string
		for _, leader := range []int32{2, 3, 1, 2} {
			time.Sleep(time.Minute)
			b.lead(id, leader)
			time.Sleep(firstPause)
			b.write(leader, "orders", "a")
			synctest.Wait()
			want = append(want, "a")
			b.equal("orders", want...)
		}
		for from := range b.nodes {
			for to := range b.nodes {
				if n := b.streamsOpened(from, to); from != to && n != 1 || from == to && n != 0 {
					t.Errorf("broker %d has opened %d streams to %d", from, n, to)
				}
			}
		}
	})
}

func TestStreamsWithoutPartitionsLeaveTheMemoryToOthers(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("orders", nil)
		b.lead(id, 2)
		synctest.Wait()
		if got := b.nodes[3].fetchers.share(); got != 2<<20 {
			t.Errorf("the only stream with a partition asks for %d bytes of 2 MiB", got)
		}
	}, func(b *brokers) { b.memory = 2 << 20 })
}

func TestAQuietStreamWithoutPartitionsIsReplacedSoon(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		b.impair(1, b.mute)
		time.Sleep(probeAfter)
		before := b.streamsOpened(2, 1)
		time.Sleep(2 * probeAfter)
		if n := b.streamsOpened(2, 1) - before; n != 1 {
			t.Errorf("%d more streams to a broker that says nothing", n)
		}
	})
}

func TestNoStreamWaitsForAFencedBroker(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		b.do(&clusterv1.Command{Kind: &clusterv1.Command_FenceBroker{FenceBroker: &clusterv1.FenceBroker{BrokerId: 1, BrokerEpoch: b.image().Broker(1).Epoch}}})
		synctest.Wait()
		b.disconnect(1)
		time.Sleep(time.Minute)
		if to, from := b.streamsOpened(2, 1), b.streamsOpened(1, 2); to != 1 || from != 1 {
			t.Errorf("%d streams to the fenced broker and %d from it, want those from before", to, from)
		}
	})
}
