package mirror_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// reverseSaved starts the failback or the undo of a topic whose only record is saved.
func (c *cluster) reverseSaved(undo bool, topic string) (err error) {
	topics, saved := []string{topic}, []*adminv1.SavedTopic{{Name: topic, LogEnds: []int64{1}}}
	if undo {
		_, err = mirrors.Undo(c.Ctx, c.Kafka, &adminv1.UndoCutoverRequest{Mirror: mirrorName, Topics: topics, Saved: saved, Accept: true})
	} else {
		m := &clusterv1.Mirror{Name: mirrorName, Topics: topics}
		_, err = mirrors.Reverse(c.Ctx, c.Kafka, &adminv1.ReverseMirrorRequest{Mirror: m, Topics: topics, Saved: saved, Accept: true})
	}
	return err
}

// Each topic receives a record a little later in its reversal, until the reversals have finished by then.
func TestAReversalDiscardsNoRecordThatFollowsTheSave(t *testing.T) {
	const latency, topicCount = time.Millisecond, 40
	for name, undo := range map[string]bool{"failback": false, "undo": true} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				o := testcluster.Options{Nodes: 3, Latency: latency}
				here, standby := startPair(t, o, o)
				var topics []string
				for i := range topicCount {
					topics = append(topics, fmt.Sprint("t", i))
					here.CreateTopic(topics[i], 1, -1)
					here.Produce(topics[i], 0, "shared")
				}
				standby.mirrorAll()
				awaitCopied(here, standby, topics...)
				standby.failOver(topics...)
				if undo {
					here = standby
				}

				var rejected, reversed int
				for i, topic := range topics {
					producer := here.NewClient(kgo.ProducerLinger(0), kgo.DisableIdempotentWrite(), kgo.RecordRetries(1))
					acked := make(chan error, 1)
					time.AfterFunc(time.Duration(i)*latency, func() {
						acked <- producer.ProduceSync(here.Ctx, &kgo.Record{Topic: topic, Value: []byte("late")}).FirstErr()
					})
					err, produceErr := here.reverseSaved(undo, topic), <-acked
					switch {
					case err == nil && produceErr == nil:
						t.Errorf("the reversal of %s has discarded an acknowledged record", topic)
					case err == nil:
						reversed++
					case errors.Is(err, kerr.OperationNotAttempted):
						wantText(t, err, "nothing was discarded, because "+topic+"-0 received records or transaction markers during the save")
						here.Must(producer.ProduceSync(here.Ctx, &kgo.Record{Topic: topic}).FirstErr()) // the freeze has ended
						rejected++
					default:
						t.Fatal(err)
					}
				}
				if rejected == 0 || reversed == 0 {
					t.Errorf("the records do not span a reversal: %d were rejected, and %d have succeeded", rejected, reversed)
				}
			})
		})
	}
}
