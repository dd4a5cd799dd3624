package history

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// tableKeys is small, so that the cleaner removes a value soon after it was written.
const tableKeys = 6

// tableWrite sets a key of the compacted topic. An empty value deletes the key.
type tableWrite struct {
	key, value string
	offset     int64
	at         time.Time // of the acknowledgment
	retried    bool      // an earlier attempt may have been appended too
}

// table overwrites and deletes the keys of a compacted topic, one write at a time. Its writes are the model of that
// topic at any offset.
type table struct {
	mu     sync.Mutex
	writes []tableWrite // acknowledged, in order
}

func (w *Workload) tableTopic() string { return "table-" + w.Run }

// writeTable writes until ctx ends.
func (w *Workload) writeTable(ctx context.Context) {
	k := w.Clients(nil, kgo.DefaultProduceTopic(w.tableTopic()), kgo.ProducerLinger(0))
	defer k.Close()
	defer context.AfterFunc(ctx, k.Close)() // only Close interrupts a batch that is in flight
	configs := map[string]*string{
		"cleanup.policy": new("compact"), "delete.retention.ms": new("1000"), "segment.ms": new("500"), "min.cleanable.dirty.ratio": new("0"),
	}
	pace := max(4*w.Pace, 20*time.Millisecond)
	for ; ctx.Err() == nil; w.pause(ctx, pace) {
		if _, err := w.ensureTopic(ctx, kadm.NewClient(k), w.tableTopic(), 1, Kind{Replicas: 3}, configs); err == nil {
			break
		}
	}
	for n := 0; ctx.Err() == nil; n++ {
		write := tableWrite{key: strconv.Itoa(rand.IntN(tableKeys))}
		var value []byte
		if rand.IntN(3) > 0 {
			write.value = strconv.Itoa(n)
			value = []byte(write.value)
		}
		for done := false; !done && ctx.Err() == nil; w.pause(ctx, pace) {
			r, err := k.ProduceSync(ctx, &kgo.Record{Key: []byte(write.key), Value: value}).First()
			if done = err == nil; done {
				write.offset, write.at = r.Offset, time.Now()
				w.table.add(write)
			}
			write.retried = true
		}
	}
}

func (t *table) add(write tableWrite) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.writes = append(t.writes, write)
}

func (write tableWrite) apply(state map[string]string) {
	state[write.key] = write.value
	if write.value == "" {
		delete(state, write.key)
	}
}

// check compares the records of a log that ends at end with the model. The log must contain the writes that were
// acknowledged before cut.
func (t *table) check(records []tableWrite, end int64, cut time.Time) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	got, want, rest := map[string]string{}, map[string]string{}, t.writes
	for _, r := range records {
		r.apply(got)
	}
	for ; len(rest) > 0 && rest[0].offset < end; rest = rest[1:] {
		rest[0].apply(want)
	}
	if len(rest) > 0 && rest[0].at.Before(cut) {
		return fmt.Errorf("it ends at %d, and offset %d was acknowledged before the point", end, rest[0].offset)
	}
	if len(rest) > 0 && rest[0].retried && got[rest[0].key] == rest[0].value {
		rest[0].apply(want)
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("at offset %d its keys are %v, want %v", end, got, want)
	}
	return nil
}
