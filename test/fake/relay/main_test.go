// Package relay tests replication between zones through the object store, on fake time.
package relay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestMain(m *testing.M) { testcluster.Main(m) }

const (
	orders     = "orders"
	relayOn    = "zone.relay.enable=true"
	recordSize = 16 << 10
)

// cluster has three zones, unless its options say otherwise, and the topic orders with three replicas.
type cluster struct {
	*testcluster.Fixture
	bucket  *bucket
	store   *storetest.Faults           // wraps bucket
	storeOf map[int32]*storetest.Faults // wraps store for each node
	written []int                       // the number of acknowledged records of each partition
}

// bucket is a store that counts the data that it returns, and can corrupt it.
type bucket struct {
	objectstore.Store
	corrupts   atomic.Bool
	downloaded atomic.Int64 // bytes
}

func (b *bucket) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	b.downloaded.Add(length)
	body, err := b.Store.Get(ctx, key, off, length)
	if err != nil || !b.corrupts.Load() {
		return body, err
	}
	defer body.Close()
	data, err := io.ReadAll(body)
	data[len(data)/2]++
	return io.NopCloser(strings.NewReader(string(data))), err
}

func start(t *testing.T, o testcluster.Options, partitions int32, settings ...string) *cluster {
	c := newCluster(t, o, partitions)
	c.start(settings...)
	return c
}

func newCluster(t *testing.T, o testcluster.Options, partitions int32) *cluster {
	c := &cluster{bucket: &bucket{Store: storetest.NewMem()}, written: make([]int, partitions)}
	c.store = storetest.NewFaults(c.bucket)
	if o.Nodes == 0 {
		o.Nodes, o.Racks = 3, []string{"a", "b", "c"}
	}
	c.storeOf = map[int32]*storetest.Faults{}
	for id := range int32(o.Nodes) {
		c.storeOf[id+1] = storetest.NewFaults(c.store)
	}
	o.StoreOf = func(node int32) objectstore.Store { return c.storeOf[node] }
	properties := map[string]string{"zone.relay.url": "file:///relay", "cluster.balance.auto": "false"}
	maps.Copy(properties, o.Properties)
	o.Properties, o.Flush, o.RaftWrite = properties, time.Millisecond, time.Millisecond
	o.ClientOptions = []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression())}
	c.Fixture = testcluster.NewFixture(t, o)
	return c
}

func (c *cluster) start(settings ...string) {
	c.StartAll()
	c.T.Cleanup(c.store.Heal)
	c.CreateTopic(orders, int32(len(c.written)), 3, settings...)
	c.awaitHealthy()
}

// awaitHealthy waits until every replica is in sync, and the replication streams have settled.
func (c *cluster) awaitHealthy() {
	c.T.Helper()
	c.AwaitImage("all replicas are in sync", func(img *metadata.Image) bool {
		t := img.TopicByName(orders)
		return t != nil && !slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool {
			return p.Leader == metadata.NoLeader || len(p.ISR) < len(p.Replicas)
		})
	})
	time.Sleep(time.Second)
}

func (c *cluster) leader(partition int32) *testcluster.Node {
	return c.Node(c.Image().TopicByName(orders).Partitions[partition].Leader)
}

func (c *cluster) setRelay(topic string, on bool) error {
	change := []kadm.AlterConfig{{Name: metadata.RelaySetting, Value: new(strconv.FormatBool(on))}}
	results, err := c.Admin.AlterTopicConfigs(c.Ctx, change, topic)
	if err == nil && results[0].Err != nil {
		return fmt.Errorf("%w: %s", results[0].Err, results[0].ErrMessage)
	}
	return err
}

// value returns the nth record of a partition. Its number appears throughout, so that mixed payloads are noticed.
func value(partition, n int) []byte {
	return []byte(strings.Repeat(fmt.Sprintf("%3d/%-12d", partition, n), recordSize/16))
}

// write appends the next record to every partition, and returns how long that took.
func (c *cluster) write(k *kgo.Client) time.Duration {
	c.T.Helper()
	began := time.Now()
	var records []*kgo.Record
	for p := range c.written {
		records = append(records, &kgo.Record{Topic: orders, Partition: int32(p), Key: fmt.Append(nil, c.written[p]), Value: value(p, c.written[p])})
		c.written[p]++
	}
	c.Must(k.ProduceSync(c.Ctx, records...).FirstErr())
	return time.Since(began)
}

// stream writes to every partition at an interval without waiting for responses, until stop is called. stop returns
// the longest time that a record has waited.
func (c *cluster) stream(interval time.Duration, opts ...kgo.Opt) (stop func() time.Duration) {
	k, done := c.NewClient(opts...), make(chan struct{})
	var mu sync.Mutex
	var longest time.Duration
	var writer sync.WaitGroup
	writer.Go(func() {
		for {
			for p := range c.written {
				began := time.Now()
				k.Produce(c.Ctx, &kgo.Record{Topic: orders, Partition: int32(p), Value: value(p, c.written[p])}, func(_ *kgo.Record, err error) {
					if err != nil {
						c.T.Errorf("produce: %v", err)
					}
					mu.Lock()
					defer mu.Unlock()
					longest = max(longest, time.Since(began))
				})
				c.written[p]++
			}
			select {
			case <-done:
				return
			case <-time.After(interval):
			}
		}
	})
	stop = sync.OnceValue(func() time.Duration {
		close(done)
		writer.Wait()
		c.Must(k.Flush(c.Ctx))
		mu.Lock()
		defer mu.Unlock()
		return longest
	})
	c.T.Cleanup(func() { stop() })
	return stop
}

// check demands that each partition has exactly the written records in order, and that its replicas are equal.
func (c *cluster) check() {
	c.T.Helper()
	k := c.NewClient(kgo.ConsumeTopics(orders), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer k.Close()
	for read := make([]int, len(c.written)); !slices.Equal(read, c.written); {
		fetches := k.PollFetches(c.Ctx)
		if err := fetches.Err(); err != nil {
			c.T.Fatalf("read %v of %v records: %v", read, c.written, err)
		}
		for _, r := range fetches.Records() {
			if want := value(int(r.Partition), read[r.Partition]); string(r.Value) != string(want) {
				c.T.Fatalf("offset %d has %.16q, want %.16q", r.Offset, r.Value, want)
			}
			read[r.Partition]++
		}
	}
	c.Await("the replicas are equal", func() bool {
		return !slices.ContainsFunc(c.Image().TopicByName(orders).Partitions, func(p *metadata.Partition) bool {
			first := c.log(p.Replicas[0], p.Index)
			return first == "" || slices.ContainsFunc(p.Replicas[1:], func(id int32) bool { return c.log(id, p.Index) != first })
		})
	})
}

// log returns the bytes of a replica's only segment.
func (c *cluster) log(node, partition int32) string {
	data, err := vfs.ReadFile(c.Node(node).Files(), fmt.Sprintf("%s/%s-%d/%020d.log", testcluster.DrivePath(0), orders, partition, 0))
	if !errors.Is(err, fs.ErrNotExist) { // the first append creates it
		c.Must(err)
	}
	return string(data)
}

// metric sums a metric's series with a label value over the running nodes.
func (c *cluster) metric(name, label string) (sum float64) {
	for _, n := range c.Nodes {
		if !n.Running() {
			continue
		}
		families, err := n.Series().Gather()
		c.Must(err)
		for _, f := range families {
			for _, m := range f.GetMetric() {
				if f.GetName() == name && m.GetLabel()[0].GetValue() == label {
					sum += m.GetCounter().GetValue()
				}
			}
		}
	}
	return sum
}

// directShare returns which share of the bytes that f makes cross zones travels directly.
func (c *cluster) directShare(f func()) float64 {
	const name = "chronik_zone_replicated_bytes_total"
	direct, stored := c.metric(name, "direct"), c.metric(name, "store")
	f()
	direct, stored = c.metric(name, "direct")-direct, c.metric(name, "store")-stored
	return direct / (direct + stored)
}

// wantRelayed demands that the next write goes through the store.
func (c *cluster) wantRelayed() {
	c.T.Helper()
	if share := c.directShare(func() { c.write(c.Kafka) }); !(share < 0.01) {
		c.T.Fatalf("%.3f of the bytes traveled directly", share)
	}
}

func (c *cluster) objects() (keys []string) {
	for info, err := range c.bucket.List(c.Ctx, "zone.relay/") {
		c.Must(err)
		keys = append(keys, info.Key)
	}
	return keys
}

// awaitClean waits until the relay has left neither objects nor memory.
func (c *cluster) awaitClean() {
	c.T.Helper()
	c.AwaitCostly("the relay is empty", func() bool { return len(c.objects()) == 0 && c.Counter("chronik_zone_relay_memory_bytes") == 0 })
}

// problems returns the messages of a node's problems with the relay.
func (c *cluster) problems(n *testcluster.Node) (text string) {
	c.T.Helper()
	request := &adminv1.Request{Operation: &adminv1.Request_ListProblems{ListProblems: &adminv1.ListProblemsRequest{NodeId: &n.ID}}}
	resp, err := client.Call(c.Ctx, c.Kafka.Broker(int(c.leader(0).ID)), request)
	c.Must(err)
	for _, p := range resp.GetListProblems().GetProblems() {
		if p.GetKind() == string(problem.ObjectStore) {
			text += string(p.GetMessage()) + "\n"
		}
	}
	return text
}
