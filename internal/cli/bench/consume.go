package bench

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/cli/records"
)

func consumeCommand(c *command.Client) *cobra.Command {
	var b benchmark
	cmd := newCommand(c, &b, "consume", "Measure consume throughput",
		"Reads a topic from the start to its current end, or until -n or --duration is reached. Multiple clients share the partitions.")
	cmd.Example = "  chronik-server bench consume\n  chronik-server bench consume orders --clients 3"
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := b.check(args); err != nil {
			return err
		}
		c.Needs = "--operation read --topic " + b.topic
		return c.Run(cmd, true, func(ctx context.Context) error {
			starts, ends, err := b.offsets(ctx)
			if err != nil {
				return err
			}
			return b.measure(ctx, "read", func(ctx context.Context) error { return b.consume(ctx, starts, ends) })
		})
	}
	return cmd
}

// offsets returns where the topic's partitions begin and end.
func (b *benchmark) offsets(ctx context.Context) (starts, ends kadm.ListedOffsets, err error) {
	ctx, cancel := context.WithTimeout(ctx, b.c.Timeout)
	defer cancel()
	if _, err := b.c.FindTopics(ctx, []string{b.topic}); err != nil {
		return nil, nil, err
	}
	if starts, err = b.c.Admin.ListStartOffsets(ctx, b.topic); err == nil {
		err = starts.Error()
	}
	if err != nil {
		return nil, nil, err
	}
	if ends, err = b.c.Admin.ListEndOffsets(ctx, b.topic); err == nil {
		err = ends.Error()
	}
	return starts, ends, err
}

// consume reads the records between starts and ends. Each client has a share of the partitions.
func (b *benchmark) consume(ctx context.Context, starts, ends kadm.ListedOffsets) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	limited, cancel := context.WithCancel(ctx)
	if b.duration > 0 {
		limited, cancel = context.WithTimeout(ctx, b.duration)
	}
	defer cancel()
	var all sync.WaitGroup
	for i := range b.clients {
		position := records.NewProgress(ends)
		position.Assign(nil)
		share := map[string]map[int32]kgo.Offset{b.topic: {}}
		for p, start := range starts[b.topic] {
			if int(p)%b.clients == i && start.Offset < ends[b.topic][p].Offset {
				position.Begin(b.topic, p, start.Offset)
				share[b.topic][p] = kgo.NewOffset().At(start.Offset)
			}
		}
		if len(share[b.topic]) == 0 {
			continue
		}
		cl, err := b.c.NewKafkaClient([]kgo.Opt{kgo.ConsumePartitions(share), kgo.KeepControlRecords()})
		if err != nil {
			fail(err)
			break
		}
		all.Go(func() {
			defer cl.Close()
			progress := time.Now()
			for limited.Err() == nil && !position.AtEnd() {
				before := position.Behind()
				if err := b.readSome(limited, cl, position); err != nil {
					fail(err)
				}
				if !maps.EqualFunc(before, position.Behind(), maps.Equal) {
					progress = time.Now()
				} else if time.Since(progress) > max(time.Second, b.c.Timeout*5/4) {
					fail(fmt.Errorf("received no records for %v before reaching the end of %s; check 'chronik-server cluster status'",
						time.Since(progress).Round(time.Second), position.Waiting()))
				}
				if b.records > 0 && b.meter.count() >= b.records {
					cancel()
				}
			}
		})
	}
	all.Wait()
	if err := context.Cause(ctx); err != nil && b.c.Context().Err() == nil {
		return err
	}
	return nil
}

// readSome polls once and counts the records.
func (b *benchmark) readSome(ctx context.Context, cl *kgo.Client, position *records.Progress) error {
	wait, cancel := context.WithTimeout(ctx, 250*time.Millisecond)
	defer cancel()
	fetches := cl.PollFetches(wait)
	for _, e := range fetches.Errors() {
		if !errors.Is(e.Err, context.DeadlineExceeded) && !errors.Is(e.Err, context.Canceled) {
			return fmt.Errorf("cannot read %s: %s", b.topic, b.c.KafkaErrorText(e.Err, ""))
		}
	}
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		var count, bytes int64
		for _, r := range p.Records {
			if !r.Attrs.IsControl() {
				count, bytes = count+1, bytes+int64(len(r.Value))
			}
		}
		if n := len(p.Records); n > 0 {
			position.Advance(p.Topic, p.Partition, p.Records[n-1].Offset)
			b.meter.add(count, bytes, -1)
		}
	})
	if fetches.NumRecords() == 0 && ctx.Err() == nil {
		position.SkipGaps(ctx, b.c)
	}
	return nil
}
