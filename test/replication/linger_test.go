package replication

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// The durations in these tests are on fake time.
const (
	defaultFlushLinger = 15 * time.Millisecond
	scatterPartitions  = 12
)

// scatter writes one record to every partition, repeatedly, and returns the median time until all are acknowledged.
// It starts a write after each pause, or, if the pause is 0, when the previous one is complete.
func (c *clientCluster) scatter(pause time.Duration) time.Duration {
	const writes = 100
	ctx := c.t.Context()
	k := c.Client("producer", kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(time.Millisecond))
	defer k.Close()
	_, err := kadm.NewClient(k).CreateTopic(ctx, scatterPartitions, 3, nil, orders)
	c.must(err)
	latencies := make(chan time.Duration, writes)
	write := func() {
		began, acks := time.Now(), kgo.AbortingFirstErrPromise(k)
		for p := range int32(scatterPartitions) {
			k.Produce(ctx, &kgo.Record{Topic: orders, Partition: p}, acks.Promise())
		}
		if err := acks.Err(); err != nil {
			c.t.Error(err)
		}
		latencies <- time.Since(began)
	}
	write() // connects
	<-latencies
	time.Sleep(2 * time.Second)
	for range writes {
		if pause == 0 {
			write()
			continue
		}
		go write()
		time.Sleep(pause)
	}
	var all []time.Duration
	for range writes {
		all = append(all, <-latencies)
	}
	slices.Sort(all)
	return all[writes/2]
}

func TestFlushesLingerOnlyForAsynchronousProducers(t *testing.T) {
	for _, test := range []struct {
		name       string
		pause      time.Duration
		properties map[string]string
		lingers    bool
	}{
		{name: "asynchronous", pause: 3 * time.Millisecond, lingers: true},
		{name: "synchronous"},
		{name: "disabled", pause: 3 * time.Millisecond, properties: map[string]string{"log.flush.linger.ms": "0"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			o := testcluster.Options{Latency: 600 * time.Microsecond, Properties: test.properties}
			onThreeNodes(t, o, func(t *testing.T, c *clientCluster) {
				// A lingering write waits for half an interval on average, and its replication must not add a whole one.
				least, most := time.Duration(0), defaultFlushLinger*2/3
				if test.lingers {
					least, most = most, defaultFlushLinger*4/3
				}
				got := c.scatter(test.pause)
				if got < least || got > most {
					t.Errorf("the median latency is %v, want %v to %v", got, least, most)
				}
			})
		})
	}
}
