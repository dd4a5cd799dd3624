// Package bench implements the commands that measure the throughput and latency of a cluster.
package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/cli/records"
)

// defaultTopic is the topic of benchmarks without --topic.
const defaultTopic = "chronik-bench"

// benchmark is one run of a benchmark, with its flags and counters.
type benchmark struct {
	c        *command.Client
	topic    string
	records  int64
	duration time.Duration
	clients  int

	size       int
	rate       float64
	partitions int32
	replicas   int16
	codec      string
	acks       string
	linger     time.Duration
	inFlight   int

	batch int // the most bytes that the topic takes in a batch
	meter *meter
}

// Command makes the command with its benchmarks.
func Command(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Measure the throughput and latency of a cluster",
		Long: "Measures a cluster with clients in this process. Shows throughput and latency every second on a terminal, and a\n" +
			"summary at the end. Without -n or --duration a benchmark runs for 10 s. It creates the topic if necessary and\n" +
			"keeps it; remove it with 'chronik-server topic delete " + defaultTopic + "'.",
	}
	c := command.NewClient(g, cmd)
	return command.WithSubcommands(cmd, produceCommand(c), consumeCommand(c), e2eCommand(c))
}

// newCommand makes a benchmark's command with the flags that all of them have.
func newCommand(c *command.Client, b *benchmark, use, short, long string) *cobra.Command {
	b.c = c
	cmd := &cobra.Command{Use: use + " [TOPIC]", Short: short, Long: long, Args: command.RangeArgs(0, 1, "one topic"), ValidArgsFunction: c.CompleteArgs(command.TopicNames)}
	flags := cmd.Flags()
	flags.Int64VarP(&b.records, "number", "n", 0, "stop after this many records; 0 is unlimited")
	flags.DurationVar(&b.duration, "duration", 0, "stop after this `duration`")
	flags.IntVar(&b.clients, "clients", 1, "`number` of clients, each with separate connections")
	return cmd
}

// producerFlags adds those of the benchmarks that write.
func (b *benchmark) producerFlags(cmd *cobra.Command, rate float64, linger time.Duration) {
	flags := cmd.Flags()
	flags.IntVar(&b.size, "size", 1024, "size of each value in `bytes`")
	flags.Float64Var(&b.rate, "rate", rate, "total records per second; 0 is unlimited")
	flags.Int32VarP(&b.partitions, "partitions", "p", -1, "`number` of partitions of a new topic; -1 uses the cluster's num.partitions")
	flags.Int16VarP(&b.replicas, "replication-factor", "r", -1, "`number` of replicas of a new topic; -1 uses default.replication.factor")
	command.ChoiceVar(flags, &b.codec, "compression", "z", "compression codec", "none", "gzip", "snappy", "lz4", "zstd")
	command.ChoiceVar(flags, &b.acks, "acks", "", "acknowledgments to wait for", "all", "1", "0")
	flags.DurationVar(&b.linger, "linger", linger, "how long a client waits for a batch to fill")
	flags.IntVar(&b.inFlight, "in-flight", 10_000, "maximum number of unacknowledged records per client")
}

// check takes the topic from the arguments, and refuses flags that do not go together.
func (b *benchmark) check(args []string) error {
	b.topic = defaultTopic
	if len(args) == 1 {
		b.topic = args[0]
	}
	switch {
	case b.records < 0:
		return command.Usagef("--number %d: must be 0 or more", b.records)
	case b.duration < 0:
		return command.Usagef("--duration %v: must be greater than 0", b.duration)
	case b.clients < 1 || b.clients > 1000:
		return command.Usagef("--clients %d: must be between 1 and 1000", b.clients)
	case b.size < 0 || b.size > 1<<30:
		return command.Usagef("--size %d: must be between 0 and 1073741824", b.size)
	case b.rate < 0:
		return command.Usagef("--rate %v: must be 0 or more", b.rate)
	}
	return nil
}

func produceCommand(c *command.Client) *cobra.Command {
	var b benchmark
	cmd := newCommand(c, &b, "produce", "Measure produce throughput and latency",
		"Writes records as fast as possible, or at --rate. Latency is the time from the produce call to the\n"+
			"acknowledgment. With --rate it is measured from the record's scheduled time, which avoids coordinated omission.")
	cmd.Example = "  chronik-server bench produce -p 6 --duration 30s\n" +
		"  chronik-server bench produce --rate 5000 --size 200 -n 100000 --format json\n" +
		"  chronik-server bench produce --in-flight 1 --linger 0"
	b.producerFlags(cmd, 0, 5*time.Millisecond)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := b.check(args); err != nil {
			return err
		}
		if b.inFlight < 1 {
			return command.Usagef("--in-flight %d: must be 1 or more", b.inFlight)
		}
		opts := b.producerOptions()
		c.Needs = "--producer --topic " + b.topic
		return c.Run(cmd, true, func(ctx context.Context) error {
			if err := b.ensureTopic(ctx); err != nil {
				return err
			}
			return b.measure(ctx, "wrote", func(ctx context.Context) error {
				return b.produce(ctx, opts, nil, func(r *kgo.Record, took time.Duration) { b.meter.add(1, int64(len(r.Value)), took) })
			})
		})
	}
	return cmd
}

func (b *benchmark) producerOptions() []kgo.Opt {
	return append(records.ProducerOptions(b.codec, b.acks, b.c.Timeout),
		kgo.ProducerLinger(b.linger), kgo.MaxBufferedRecords(b.inFlight))
}

// ensureTopic makes the topic if it is not there, and learns which batches it takes.
func (b *benchmark) ensureTopic(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, b.c.Timeout)
	defer cancel()
	answer, err := b.c.Admin.CreateTopic(ctx, b.partitions, b.replicas, nil, b.topic)
	if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
		b.batch = records.BatchLimit(ctx, b.c, b.topic)
		return nil
	}
	return fmt.Errorf("cannot create %s: %s", b.topic, b.c.KafkaErrorText(err, answer.ErrMessage))
}

// measure runs the work and prints the result. Meanwhile a goroutine prints the live line once a second.
func (b *benchmark) measure(ctx context.Context, what string, work func(context.Context) error) error {
	b.meter = newMeter()
	live := newLiveLine(b.c.Err)
	ended := make(chan struct{})
	var shown sync.WaitGroup
	shown.Go(func() {
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				live.show(b.meter.line())
			case <-ended:
				return
			}
		}
	})
	err := work(ctx)
	close(ended)
	shown.Wait()
	live.clear()
	if s := b.meter.summary(b.topic); s.Records > 0 || err == nil {
		err = errors.Join(b.c.Print(s.result(what)), err)
	}
	if b.c.Context().Err() != nil {
		return errors.New("interrupted before completion")
	}
	return err
}

// limit is the time that the benchmark may take: 10 s if nothing else ends it.
func (b *benchmark) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	d := b.duration
	if d == 0 && b.records == 0 {
		d = 10 * time.Second
	}
	if d == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, d)
}

// produce writes until the number or the time is reached, and waits for the acknowledgements. mark, if there is one,
// writes into a value when it was due.
func (b *benchmark) produce(ctx context.Context, opts []kgo.Opt, mark func(value []byte, due time.Time), acked func(*kgo.Record, time.Duration)) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	opts = append(slices.Clip(opts), kgo.ProducerBatchMaxBytes(records.FitBatch(b.batch, b.size)))
	limited, cancel := b.limit(ctx)
	defer cancel()
	var handed atomic.Int64
	pool := valuePool(b.size)
	var clients []*kgo.Client
	defer func() {
		for _, cl := range clients {
			cl.Close()
		}
	}()
	for range b.clients {
		cl, err := b.c.NewKafkaClient(opts)
		if err != nil {
			return err
		}
		clients = append(clients, cl)
	}
	d := records.NewDelivery(b.c)
	ended := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		d.Watch(b.c.Context(), ended, func() {
			for _, cl := range clients {
				cl.Close()
			}
		})
	})
	began := time.Now()
	var all sync.WaitGroup
	for _, cl := range clients {
		all.Go(func() {
			for limited.Err() == nil {
				n := handed.Add(1)
				if b.records > 0 && n > b.records {
					break
				}
				due, ok := b.due(limited, began, n)
				if !ok {
					break
				}
				value := pool(n)
				if mark != nil {
					mark(value, due)
				}
				d.Sent()
				cl.Produce(ctx, &kgo.Record{Topic: b.topic, Value: value}, func(r *kgo.Record, err error) {
					d.Acked()
					if err != nil {
						fail(err)
						return
					}
					acked(r, time.Since(due))
				})
			}
			_ = cl.Flush(context.WithoutCancel(ctx)) // a record that is given up has called fail
		})
	}
	all.Wait()
	close(ended)
	watching.Wait()
	if err := context.Cause(ctx); err != nil && b.c.Context().Err() == nil {
		return d.Failure(b.c, b.topic, err, b.size)
	}
	return nil
}

// due waits until record n is to be sent and returns that time; false if the end comes before.
func (b *benchmark) due(ctx context.Context, began time.Time, n int64) (time.Time, bool) {
	now := time.Now()
	if b.rate == 0 {
		return now, true
	}
	due := began.Add(time.Duration(float64(n-1) / b.rate * float64(time.Second)))
	if wait := due.Sub(now); wait > 0 {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return due, false
		}
	}
	return due, true
}

// valuePool returns a function that makes values of the given size. They are random letters and digits from a pool that is the same in
// every run. So the benchmark measures the cluster and not a generator.
func valuePool(size int) func(n int64) []byte {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
	random := rand.New(rand.NewPCG(1, 2))
	pool := make([]byte, size+1<<16)
	for i := range pool {
		pool[i] = letters[random.Uint32()%64]
	}
	return func(n int64) []byte {
		at := int(n*7919) & (1<<16 - 1)
		return append([]byte(nil), pool[at:at+size]...)
	}
}
