package history

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// tieredPace is the duration of one cold read, and the lifetime of a short-lived tiered topic.
const tieredPace = 4 * time.Second

// tiered reports whether a data topic is tiered. The output of transactions and the queue are then tiered too.
func (w *Workload) tiered() bool {
	return slices.ContainsFunc(w.Kinds, func(k Kind) bool { return k.Tiered })
}

// churnTiered creates tiered topics, writes to them, and deletes them while they upload.
func (w *Workload) churnTiered(ctx context.Context, admin *kgo.Client) {
	for ctx.Err() == nil {
		topic := fmt.Sprintf("brief-%s-%d", w.Run, w.serial.Add(1))
		id, err := w.ensureTopic(ctx, kadm.NewClient(admin), topic, 1, Kind{Replicas: 2, Tiered: true}, map[string]*string{"segment.ms": new("500")})
		if err != nil {
			w.pause(ctx, time.Second)
			continue
		}
		w.told(func() { w.created[topic] = id })
		k := w.Clients(nil, kgo.DisableIdempotentWrite())
		for range 4 {
			k.TryProduce(ctx, &kgo.Record{Topic: topic}, nil)
			w.pause(ctx, tieredPace/4)
		}
		k.Close()
		w.remove(ctx, admin, topic)
	}
}

// readCold reads tiered partitions from their start, so that store faults also meet reads.
func (w *Workload) readCold(ctx context.Context) {
	topics := slices.DeleteFunc(w.followed(), func(topic string) bool {
		k, _ := w.kind(topic)
		return !k.Tiered
	})
	for len(topics) > 0 && ctx.Err() == nil {
		p := partition{topics[rand.IntN(len(topics))], rand.Int32N(w.Partitions)}
		reading, cancel := context.WithTimeout(ctx, tieredPace)
		if err := w.readFromStart(reading, p); err != nil && !w.Lossy(p.topic) {
			w.told(func() { w.coldErr = fmt.Errorf("cold read of %s-%d: %w", p.topic, p.index, err) })
		}
		<-reading.Done()
		cancel()
	}
}

// readFromStart fails if a record is skipped or changed. After OFFSET_OUT_OF_RANGE, the consumer skips to the end.
func (w *Workload) readFromStart(ctx context.Context, p partition) (err error) {
	from := map[string]map[int32]kgo.Offset{p.topic: {p.index: kgo.NewOffset().At(0)}}
	k := w.Clients(nil, kgo.ConsumePartitions(from), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	defer k.Close()
	for next := int64(0); ctx.Err() == nil && err == nil; {
		for _, r := range k.PollFetches(ctx).Records() {
			if r.Offset != next {
				return fmt.Errorf("got offset %d, want %d", r.Offset, next)
			}
			next++
			w.told(func() {
				if a, ok := w.acked[place{r.Topic, r.Partition, r.Offset}]; ok && a.all && a.value != string(r.Value) {
					err = fmt.Errorf("offset %d has %.40q, but %.40q was acknowledged", r.Offset, r.Value, a.value)
				}
			})
		}
	}
	return err
}
