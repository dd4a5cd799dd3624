package load

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// tail is a consumer that reads records as they are written.
type tail struct {
	cl             *kgo.Client
	latency        *hdrhistogram.Histogram
	records, bytes int64
}

// tailing is what the tails of a run share.
type tailing struct {
	measuring  atomic.Bool  // records count
	seen, want atomic.Int64 // records, by all tails; want is -1 until it is known
	done       func()       // called when want records have been seen
}

// both has consumers tail the topic from its end while producers write, and times each
// record from when it was due to be sent to when a poll returned it.
func both(ctx context.Context, c *config, m *meter, res *result) error {
	wire := &counter{}
	tails, closeTails, err := newTails(ctx, c, wire)
	defer closeTails()
	if err != nil {
		return err
	}
	reading, cancel := context.WithCancel(ctx)
	defer cancel()
	shared := &tailing{done: cancel}
	shared.want.Store(-1)
	var wg sync.WaitGroup
	for _, t := range tails {
		wg.Go(func() { t.run(reading, shared) })
	}
	time.Sleep(300 * time.Millisecond) // the consumers' first fetches are waiting
	ps, ph, closeAll, err := producers(ctx, c)
	if err != nil {
		cancel()
		wg.Wait()
		return err
	}
	defer closeAll()
	if c.Warmup > 0 {
		time.Sleep(200 * time.Millisecond) // the warm-up's records have come out
	}
	shared.measuring.Store(true)
	if err := m.start(); err != nil {
		return err
	}
	drive(ctx, c, ps)
	producedAt := time.Now()
	want := int64(0)
	for _, p := range ps {
		want += p.acked
	}
	if c.Group == "" {
		want *= int64(len(tails)) // each of them reads every record
	}
	shared.want.Store(want)
	if shared.seen.Load() >= want {
		cancel()
	}
	select {
	case <-reading.Done():
	case <-time.After(15 * time.Second):
		cancel()
	}
	wg.Wait()
	if err := m.stop(); err != nil {
		return err
	}
	res.Produce, err = totals(c, ps, ph, producedAt.Sub(m.began).Seconds())
	res.Consume, res.E2E = tailTotals(tails, wire, m.seconds())
	if err == nil && res.Consume.Records < want {
		err = fmt.Errorf("consumed %d of %d records", res.Consume.Records, want)
	}
	return err
}

// newTails makes the consumers. They begin where the topic ends at this moment, so they miss nothing and read no older record.
func newTails(ctx context.Context, c *config, wire *counter) (tails []*tail, closeAll func(), err error) {
	closeAll = func() {
		for _, t := range tails {
			t.cl.Close()
		}
	}
	_, ends, err := offsets(ctx, c)
	if err != nil {
		return nil, closeAll, err
	}
	for range c.Consumers {
		cl, err := c.client(tailOpts(c, wire, ends)...)
		if err != nil {
			return tails, closeAll, err
		}
		tails = append(tails, &tail{cl: cl, latency: newHistogram()})
	}
	return tails, closeAll, nil
}

func tailOpts(c *config, wire *counter, ends kadm.ListedOffsets) []kgo.Opt {
	if c.Group != "" {
		return consumerOpts(c, wire, kgo.NewOffset().AtEnd())
	}
	at := map[string]map[int32]kgo.Offset{c.Topic: {}}
	ends.Each(func(o kadm.ListedOffset) { at[o.Topic][o.Partition] = kgo.NewOffset().At(o.Offset) })
	return []kgo.Opt{
		kgo.ConsumePartitions(at), kgo.FetchMaxBytes(int32(c.FetchBytes)),
		kgo.FetchMaxPartitionBytes(int32(c.FetchBytes)), kgo.FetchMinBytes(int32(c.FetchMin)), kgo.FetchMaxWait(c.FetchWait), kgo.WithHooks(wire),
	}
}

// run polls until ctx ends, and times the records that come while measuring is set.
func (t *tail) run(ctx context.Context, shared *tailing) {
	for ctx.Err() == nil {
		fs := t.cl.PollFetches(ctx)
		now := time.Now().UnixNano()
		measuring := shared.measuring.Load()
		fs.EachRecord(func(r *kgo.Record) {
			if !measuring || len(r.Value) < 8 {
				return
			}
			record(t.latency, time.Duration(now-int64(binary.LittleEndian.Uint64(r.Value))))
			t.records++
			t.bytes += int64(len(r.Value) + len(r.Key))
			if shared.seen.Add(1) == shared.want.Load() {
				shared.done()
			}
		})
	}
}

func tailTotals(tails []*tail, wire *counter, seconds float64) (*consumed, *latency) {
	all := newHistogram()
	out := &consumed{WireBytes: wire.read.Load(), Seconds: round(seconds, 4)}
	for _, t := range tails {
		all.Merge(t.latency)
		out.Records += t.records
		out.Bytes += t.bytes
	}
	out.RecordsPerS, out.MBPerS = round(float64(out.Records)/seconds, 1), round(float64(out.Bytes)/1e6/seconds, 3)
	return out, summarize(all)
}
