package bench

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
)

func e2eCommand(c *command.Client) *cobra.Command {
	var b benchmark
	cmd := newCommand(c, &b, "e2e", "Measure end-to-end latency from producer to consumer",
		"Writes records at a fixed rate and reads them concurrently. Latency is the time from a record's scheduled send\n"+
			"time until a consumer receives it.")
	cmd.Example = "  chronik-server bench e2e --rate 1000 --duration 30s"
	b.producerFlags(cmd, 100, 0)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := b.check(args); err != nil {
			return err
		}
		if b.size < markBytes {
			return command.Usagef("--size %d: must be %d or more, because each value contains its send time", b.size, markBytes)
		}
		if b.inFlight < 1 {
			return command.Usagef("--in-flight %d: must be 1 or more", b.inFlight)
		}
		opts := b.producerOptions()
		c.Needs = "--operation read,write,create --topic " + b.topic
		return c.Run(cmd, true, func(ctx context.Context) error {
			if err := b.ensureTopic(ctx); err != nil {
				return err
			}
			_, ends, err := b.offsets(ctx)
			if err != nil {
				return err
			}
			return b.measure(ctx, "wrote and read", func(ctx context.Context) error { return b.endToEnd(ctx, opts, ends) })
		})
	}
	return cmd
}

// markBytes at the begin of a value say which run it is of and when it was due.
const markBytes = 16

// endToEnd produces, and reads from where the partitions ended before. It ends when all that was acknowledged is read.
func (b *benchmark) endToEnd(ctx context.Context, opts []kgo.Opt, ends kadm.ListedOffsets) error {
	began, run := time.Now(), rand.Uint64()
	from := map[string]map[int32]kgo.Offset{b.topic: {}}
	for p, end := range ends[b.topic] {
		from[b.topic][p] = kgo.NewOffset().At(end.Offset)
	}
	reader, err := b.c.NewKafkaClient([]kgo.Opt{kgo.ConsumePartitions(from), kgo.FetchMaxWait(500 * time.Millisecond)})
	if err != nil {
		return err
	}
	defer reader.Close()
	reading, stop := context.WithCancel(ctx)
	defer stop()
	var written, read atomic.Int64
	var failed error
	done := make(chan struct{})
	go func() {
		defer close(done)
		failed = b.readMarked(reading, reader, run, began, &read)
	}()
	err = b.produce(ctx, opts,
		func(value []byte, due time.Time) {
			binary.BigEndian.PutUint64(value, run)
			binary.BigEndian.PutUint64(value[8:], uint64(due.Sub(began)))
		},
		func(*kgo.Record, time.Duration) { written.Add(1) })
	deadline := time.Now().Add(b.c.Timeout)
	for err == nil && ctx.Err() == nil && read.Load() < written.Load() {
		select {
		case <-done: // it cannot read
			return failed
		case <-time.After(5 * time.Millisecond):
		}
		if time.Now().After(deadline) {
			err = fmt.Errorf("%s acknowledged, but only %d were read within the following %v", client.Plural(written.Load(), "record"), read.Load(), b.c.Timeout)
		}
	}
	stop()
	<-done
	return errors.Join(err, failed)
}

// readMarked counts the records of this run until ctx ends.
func (b *benchmark) readMarked(ctx context.Context, cl *kgo.Client, run uint64, began time.Time, read *atomic.Int64) error {
	for ctx.Err() == nil {
		fetches := cl.PollFetches(ctx)
		for _, e := range fetches.Errors() {
			if !errors.Is(e.Err, context.Canceled) {
				return fmt.Errorf("cannot read %s: %s", b.topic, b.c.KafkaErrorText(e.Err, ""))
			}
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if len(r.Value) < markBytes || binary.BigEndian.Uint64(r.Value) != run {
				return // another client writes to the topic too
			}
			due := began.Add(time.Duration(binary.BigEndian.Uint64(r.Value[8:])))
			b.meter.add(1, int64(len(r.Value)), time.Since(due))
			read.Add(1)
		})
	}
	return nil
}
