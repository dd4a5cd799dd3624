package mirror_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// This test runs with -short, so that the race detector sees one node fetch from three brokers while its status and
// its metrics are read, a source leader changes, and the mirror is paused and promoted.
func TestStatusIsReadWhileSeveralBrokersAreCopied(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		const partitions = 6
		src, dst := startPair(t, testcluster.Options{Nodes: 3}, testcluster.Options{})
		src.CreateTopic("t", partitions, 3)
		leaders := map[int32]bool{}
		for _, p := range src.Image().TopicByName("t").Partitions {
			leaders[p.Leader] = true
		}
		if len(leaders) != len(src.Nodes) {
			t.Fatalf("only the brokers %v lead a partition", leaders)
		}
		dst.mirrorAll()
		stopReading := dst.readStatusContinuously()
		defer stopReading()
		produce := func() {
			for round := range 10 {
				var records []*kgo.Record
				for p := range int32(partitions) {
					records = append(records, &kgo.Record{Topic: "t", Partition: p, Value: fmt.Append(nil, round)})
				}
				src.Must(src.Kafka.ProduceSync(src.Ctx, records...).FirstErr())
				time.Sleep(statusInterval)
			}
		}

		produce()
		awaitCopied(src, dst, "t")
		src.Must(src.Node(3).Stop())
		produce()
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		produce()
		dst.change(clusterv1.ChangeMirror_ACTION_RESUME)
		awaitCopied(src, dst, "t")
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		dst.awaitWritable("t")
	})
}

const statusInterval = 50 * time.Millisecond

// readStatusContinuously reads the mirror's description and the first node's metrics until stop is called.
func (c *cluster) readStatusContinuously() (stop func()) {
	ctx, cancel := context.WithCancel(c.Ctx)
	k, series := c.NewClient(), c.Nodes[0].Series()
	var readers sync.WaitGroup
	repeat := func(read func() error) {
		readers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(statusInterval) {
				if err := read(); err != nil {
					c.T.Errorf("read the status: %v", err)
					return
				}
			}
		})
	}
	repeat(func() error {
		_, err := mirrors.Describe(c.Ctx, k, mirrorName)
		return err
	})
	repeat(func() error {
		_, err := series.Gather()
		return err
	})
	return func() {
		cancel()
		readers.Wait()
	}
}
