//go:build upgrade

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/test/harness/history"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// TestASingleNodeGrows does under load what docs/operations/nodes.md says: a single node with TEST_MIB of records and with groups becomes the first of three, its
// topics get three replicas, and a node whose data directory was deleted is filled again. No client sees an error, and nothing that was acknowledged is lost,
// doubled or reordered.
func TestASingleNodeGrows(t *testing.T) {
	latest, err := proctest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	mib := 1024
	if s := os.Getenv("TEST_MIB"); s != "" {
		if mib, err = strconv.Atoi(s); err != nil {
			t.Fatal(err)
		}
	}
	r := &rolling{t: t, latest: latest}
	var cancel context.CancelFunc
	r.ctx, cancel = context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	if r.Cluster, err = proctest.New(proctest.Config{Bin: latest, Dir: t.TempDir(), Nodes: 3}); err != nil {
		t.Fatal(err)
	}
	defer r.Kill()
	first := r.Nodes[0]
	at := func(n *proctest.Node) string { return fmt.Sprintf("%s:%d", n.Host, n.RaftPort) }
	first.As("standalone")
	r.start(first)
	k := r.client(nil)
	defer k.Close()
	r.adm = kadm.NewClient(k)
	if _, err := r.adm.CreateTopic(r.ctx, probed, 1, nil, probes); err != nil {
		t.Fatal(err)
	}
	r.fill(mib)
	t.Logf("the single node has %d MiB", mib)

	w := &history.Workload{Run: "grow", Pace: 2 * time.Millisecond, TopicPace: 500 * time.Millisecond, Tails: 1, Members: 2, Kinds: []history.Kind{{Replicas: -1, Moves: true}}, Clients: r.client}
	loading, stop := context.WithCancel(r.ctx)
	defer stop()
	var load sync.WaitGroup
	load.Go(func() { w.Load(loading) })
	var app application
	load.Go(func() { r.useAsApplication(loading, &app) })
	r.probe("at first")
	app.awaitReading(r.ctx, t)
	app.nobodyServes.Store(true)

	if err := first.Stop(); err != nil {
		t.Fatalf("%v\n%s", err, first.LogTail(20))
	}
	first.As("raft-cluster", "--raft-addr", at(first))
	r.start(first)
	app.awaitReading(r.ctx, t)
	app.nobodyServes.Store(false)
	for _, n := range r.Nodes[1:] {
		n.As("raft-cluster", "--raft-addr", at(n), "--join", at(first))
		r.start(n)
	}
	r.awaitVoters(3)
	r.done("topic", "alter", "--all", "--replication-factor", "3")
	r.done("partition", "list", "--exit-when-done", "--timeout", "10m")
	awaitInSync(r.ctx, t, r.adm, 1)
	r.probe("with three replicas")
	first.Kill9()
	r.probe("without the first node")
	r.start(first)
	awaitInSync(r.ctx, t, r.adm, 1)

	last := r.Nodes[2]
	last.Kill9()
	if err := os.RemoveAll(last.DataDir); err != nil {
		t.Fatal(err)
	}
	last.As("raft-cluster", "--raft-addr", at(last), "--join", at(first), "--replace-disk")
	began := time.Now()
	r.start(last)
	awaitInSync(r.ctx, t, r.adm, 1)
	t.Logf("the lost disk is filled again after %v", time.Since(began).Round(time.Millisecond))
	r.awaitVoters(3)
	first.Kill9()
	r.probe("without the first node, after the lost disk")
	r.start(first)

	stop()
	load.Wait()
	s, err := w.Check(r.ctx, r.Bootstrap())
	t.Log(s)
	if err != nil {
		t.Fatal(err)
	}
	for _, wrong := range s.Wrong {
		t.Error(wrong)
	}
	if s.Acked == 0 || s.Commits == 0 || s.Starts == 0 {
		t.Error("the load has done too little to show anything")
	}
}

// fill writes so many MiB to a topic.
func (r *rolling) fill(mib int) {
	r.t.Helper()
	const topic = "stored"
	if _, err := r.adm.CreateTopic(r.ctx, 12, -1, nil, topic); err != nil {
		r.t.Fatal(err)
	}
	k := r.client(nil, kgo.ProducerLinger(5*time.Millisecond), kgo.RecordPartitioner(kgo.UniformBytesPartitioner(1<<20, true, true, nil)), kgo.MaxBufferedRecords(1000))
	defer k.Close()
	value := make([]byte, 64<<10)
	var failed atomic.Pointer[error]
	for range mib * (1 << 20) / len(value) {
		k.Produce(r.ctx, &kgo.Record{Topic: topic, Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				failed.Store(&err)
			}
		})
	}
	if err := k.Flush(r.ctx); err != nil {
		r.t.Fatal(err)
	}
	if err := failed.Load(); err != nil {
		r.t.Fatal(*err)
	}
}

// application is what useAsApplication shares with its test.
type application struct {
	read atomic.Int64
	// nobodyServes: the only node is being restarted, and a member of a group may be told that its port refuses.
	nobodyServes atomic.Bool
}

// awaitReading waits until the application has read another record.
func (a *application) awaitReading(ctx context.Context, t *testing.T) {
	t.Helper()
	for before := a.read.Load(); a.read.Load() == before; time.Sleep(5 * time.Millisecond) {
		if ctx.Err() != nil {
			t.Fatal("the application reads nothing")
		}
	}
}

// useAsApplication writes and reads as an application does, with the client's own settings, until ctx ends. It must see no error.
func (r *rolling) useAsApplication(ctx context.Context, a *application) {
	const topic = "application"
	if _, err := r.adm.CreateTopic(ctx, 3, -1, nil, topic); err != nil {
		r.t.Error(err)
		return
	}
	k, err := kgo.NewClient(kgo.SeedBrokers(r.Bootstrap()...), kgo.ConsumeTopics(topic), kgo.ConsumerGroup(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		r.t.Error(err)
		return
	}
	defer k.Close()
	var written atomic.Int64
	var consumer sync.WaitGroup
	consumer.Go(func() {
		for ctx.Err() == nil {
			fetches := k.PollFetches(ctx)
			fetches.EachError(func(topic string, partition int32, err error) {
				if refused := a.nobodyServes.Load() && errors.Is(err, syscall.ECONNREFUSED); !refused && !errors.Is(err, context.Canceled) {
					r.t.Errorf("an application reads %s-%d: %v", topic, partition, err)
				}
			})
			a.read.Add(int64(fetches.NumRecords()))
		}
	})
	for ctx.Err() == nil {
		k.Produce(context.WithoutCancel(ctx), &kgo.Record{Topic: topic, Value: []byte("x")}, func(_ *kgo.Record, err error) {
			if err != nil {
				r.t.Errorf("an application writes: %v", err)
			}
			written.Add(1)
		})
		time.Sleep(5 * time.Millisecond)
	}
	consumer.Wait()
	if err := k.Flush(r.ctx); err != nil {
		r.t.Error(err)
	}
	r.t.Logf("an application has written %d records and read %d", written.Load(), a.read.Load())
}

// awaitVoters waits until so many nodes vote about the metadata.
func (r *rolling) awaitVoters(n int) {
	r.t.Helper()
	req := kmsg.NewPtrDescribeQuorumRequest()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic, topic.Partitions = "__raft_metadata", []kmsg.DescribeQuorumRequestTopicPartition{kmsg.NewDescribeQuorumRequestTopicPartition()}
	req.Topics = append(req.Topics, topic)
	k := r.client(nil)
	defer k.Close()
	for {
		resp, err := req.RequestWith(r.ctx, k)
		if err == nil && len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 && len(resp.Topics[0].Partitions[0].CurrentVoters) == n {
			return
		}
		if r.ctx.Err() != nil {
			r.t.Fatalf("%d voters are wanted: %+v, %v", n, resp, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
