//go:build migration && linux

package migration

import (
	"context"
	"fmt"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// pipeline passes a sequence of numbers from franz-go through librdkafka, the Java clients and Streams back to
// franz-go. A loss or duplicate at any stage breaks the sequence.
type pipeline struct {
	*cluster
	kcatConsumer, kcatProducer, java *proctest.Process

	producer, consumer *kgo.Client
	stopProducing      func()
	produced           atomic.Int64
	consumed           int64
}

func startPipeline(c *cluster) *pipeline {
	for _, topic := range []string{"to-librdkafka", "to-java", "to-streams", "results"} {
		c.workload("").create(topic, 1)
	}
	p := &pipeline{}
	p.connect(c)
	return p
}

// connect starts all clients on a cluster. The sequence continues.
func (p *pipeline) connect(c *cluster) {
	addr, protocol := c.nodes[0].Addr, "classic"
	opts := []kgo.Opt{kgo.ConsumerGroup("franz"), kgo.ConsumeTopics("results"), kgo.FetchIsolationLevel(kgo.ReadCommitted())}
	if c.release.hasNewGroups() {
		protocol, opts = "streams", append(opts, kgo.ServerSideBalancer())
	}
	// Without -E, kcat exits as soon as no broker is reachable.
	consume := exec.Command("kcat", "-b", addr, "-E", "-u", "-q", "-X", "auto.offset.reset=earliest", "-G", "librdkafka", "to-librdkafka")
	produce := exec.Command("kcat", "-b", addr, "-E", "-X", "enable.idempotence=true", "-P", "-t", "to-java")
	pipe, err := consume.StdoutPipe()
	check(c.t, err)
	produce.Stdin = pipe
	p.cluster, p.consumer = c, c.client(opts...)
	p.kcatConsumer, p.kcatProducer = proctest.Start(c.t, "kcat-consumer", consume), proctest.Start(c.t, "kcat-producer", produce)
	p.java = proctest.Start(c.t, "java", application(c.t, "Relays", addr, protocol))

	p.producer = c.client(kgo.DefaultProduceTopic("to-librdkafka"))
	p.stopProducing = repeat(c.t, p.produce)
}

func (p *pipeline) produce() {
	p.producer.Produce(p.ctx, kgo.StringRecord(fmt.Sprintf("%0200d", p.produced.Add(1))), nil) // long, to fill kcat's buffer
}

// repeat calls do every 20 ms, until stop is called or the test ends.
func repeat(t *testing.T, do func()) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
			do()
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// advance verifies the results up to a number that has not been produced yet.
func (p *pipeline) advance() {
	p.t.Helper()
	target := p.produced.Load() + 100
	wait.For(p.t, "the pipeline", func() error {
		if !p.kcatConsumer.Running() || !p.kcatProducer.Running() || !p.java.Running() {
			p.t.Fatal("a client has exited")
		}
		ctx, cancel := context.WithTimeout(p.ctx, time.Second)
		defer cancel()
		fetches := p.consumer.PollFetches(ctx)
		for r := range fetches.RecordsAll() {
			p.consumed++
			if string(r.Value) != fmt.Sprintf("%0200d %[1]d", p.consumed) {
				p.t.Fatalf("result %d is %s", p.consumed, r.Value)
			}
		}
		if p.consumed < target {
			return fmt.Errorf("%d of %d results, error %v", p.consumed, target, fetches.Err())
		}
		return nil
	})
	p.t.Logf("verified %d results", p.consumed)
}

func TestRunningClients(t *testing.T) {
	for r, shutdown := range map[release]syscall.Signal{"3.3.2": syscall.SIGTERM, "3.9.1": syscall.SIGKILL, latest: syscall.SIGTERM} {
		t.Run(string(r), func(t *testing.T) {
			c := newCluster(t, r, 1)
			c.format()
			c.startKafka()
			p := startPipeline(c)
			p.advance()
			p.advance() // the backlog of the start is gone, so every stage is active
			// After a long outage, franz-go rejoins its group, and continues from the committed offset.
			check(t, p.consumer.CommitUncommittedOffsets(c.ctx))

			w := c.workload("")
			w.create(ledger, 2)
			k := c.client(kgo.TransactionalID("spanning"), kgo.TransactionTimeout(time.Hour), kgo.DefaultProduceTopic(ledger))
			check(t, k.BeginTransaction())
			check(t, k.ProduceSync(c.ctx, kgo.StringRecord("on Kafka")).FirstErr())

			c.stop(shutdown)
			c.startImport()
			p.advance()

			check(t, k.ProduceSync(c.ctx, kgo.StringRecord("on Chronik"), &kgo.Record{Partition: 1, Value: []byte("other partition")}).FirstErr())
			check(t, k.EndTransaction(c.ctx, kgo.TryCommit))
			w.awaitCommitted(ledger, "on Chronik", "on Kafka", "other partition")
			p.advance()
			p.consumer.Close()
		})
	}
}

// Every partition has an unclean election. The releases use transaction versions 1 and 2.
func TestKilledCluster(t *testing.T) {
	for _, r := range []release{"3.9.1", latest} {
		t.Run(string(r), func(t *testing.T) {
			c := newCluster(t, r, 3)
			c.format()
			c.startKafka()
			c.workload("").start()
			w := c.workload("spanning-")
			w.create(ledger, 1)
			k := c.client(kgo.TransactionalID("spanning"), kgo.TransactionTimeout(time.Hour), kgo.DefaultProduceTopic(w.prefix+ledger))
			check(t, k.BeginTransaction())
			check(t, k.ProduceSync(c.ctx, kgo.StringRecord("on Kafka")).FirstErr())
			want := c.observe()
			c.awaitLogStarts()

			c.stop(syscall.SIGKILL)
			report := c.offline(c.nodes[0], "check")
			c.startImport()
			c.expect(want, report)
			check(t, k.ProduceSync(c.ctx, kgo.StringRecord("on Chronik")).FirstErr())
			check(t, k.EndTransaction(c.ctx, kgo.TryCommit))
			w.awaitCommitted(ledger, "on Chronik", "on Kafka")
			c.workload("").finish()
		})
	}
}
