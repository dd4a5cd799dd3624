package fetch

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var topicID = metadata.ID{1}

// broker is broker 1, with real replicas and logs. It leads both partitions of one topic.
type broker struct {
	t           *testing.T
	manager     *Manager
	replicas    *replica.Manager
	fs          *vfstest.Mem
	coordinator *coordinator
	letters     *letterbox
	budget      memory.Budget
	img         atomic.Pointer[metadata.Image]
	leaseLost   atomic.Bool
	shutDown    context.CancelFunc
	logs        strings.Builder // of the manager
	// group has the group's settings. A test changes them before the first request.
	group map[string]string
}

// onBroker runs a test on fake time. The broker accepts three sessions, and its group starts at the earliest offset.
func onBroker(t *testing.T, test func(t *testing.T, b *broker)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := &broker{t: t, coordinator: newCoordinator(), letters: &letterbox{}, group: map[string]string{"share.auto.offset.reset": "earliest"}}
		b.img.Store(metadata.Empty())
		logger, registry := slog.New(slog.DiscardHandler), prometheus.NewRegistry()
		cfg, err := defaults()
		b.must(err)
		b.replicas, err = replica.New(replica.Options{
			NodeID: 1, Resolve: cfg.Topic, MaxLag: time.Hour, Logger: logger, Registerer: registry,
			Created:    func(context.Context, []replica.Created) error { return nil },
			Follow:     func(*replica.Partition, int32, int32) {},
			ChangeISRs: func(context.Context, []*replica.ISRChange) error { return nil },
			Failed:     func(context.Context, []replica.FailedLog) error { return nil },
			Slow:       func() bool { return false },
			Lease:      func() bool { return !b.leaseLost.Load() },
		})
		b.must(err)
		b.fs = vfstest.NewMem()
		b.must(b.fs.MkdirAll("/data"))
		dir, err := storage.OpenDirectory(storage.DirectoryOptions{
			FS: b.fs, Path: "/data", Clock: clock.Wall{}, Logger: logger, ID: metadata.ID{15: 201}, OnFlush: b.replicas.NewOnFlush(), OnFail: b.replicas.OnFail,
		})
		b.must(err)
		b.must(dir.Recover(t.Context()))
		b.replicas.Open(dir.Set())
		b.manager = New(Options{
			NodeID: 1, Replicas: b.replicas, Store: b.coordinator, DeadLetters: b.letters, Image: b.img.Load,
			Settings: func(overrides map[string]string) config.ShareGroup {
				all := maps.Clone(b.group)
				maps.Copy(all, overrides)
				return cfg.ShareGroup(all)
			},
			MaxSessions: 3, Budget: &b.budget, Clock: clock.Wall{}, Logger: slog.New(slog.NewTextHandler(&b.logs, nil)), Registerer: registry,
		})

		var ctx context.Context
		ctx, b.shutDown = context.WithCancel(t.Context())
		var running sync.WaitGroup
		for _, run := range []func(context.Context) error{dir.Run, b.replicas.Run, b.manager.Run} {
			running.Go(func() {
				if err := run(ctx); err != nil && !errors.Is(err, context.Canceled) {
					t.Error(err)
				}
			})
		}
		defer func() {
			b.shutDown()
			running.Wait()
			b.must(dir.Close(context.Background()))
			if used := b.budget.Used(); used != 0 {
				t.Errorf("%d bytes remain charged after the shutdown", used)
			}
		}()
		for id := int32(1); id <= 2; id++ {
			b.publish(metadata.BrokerRecord(&metadata.Broker{
				ID: id, Epoch: 1, Incarnation: metadata.ID{1}, Directories: []metadata.ID{{15: 200 + byte(id)}},
				Listeners: []metadata.Listener{{Host: "broker", Port: id}},
			}))
		}
		b.publish(metadata.TopicRecord(topicID, "jobs"), newPartitionRecord(0), newPartitionRecord(1))
		test(t, b)
	})
}

var defaults = sync.OnceValues(func() (*config.Config, error) { return config.Load(config.Sources{}) })

func (b *broker) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// pass lets time pass, and waits until the broker is idle.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func newPartitionRecord(index int32) *metadata.Record {
	return metadata.PartitionRecord(topicID, &metadata.Partition{
		Index: index, Leader: 1, Replicas: []int32{1}, ISR: []int32{1}, Directories: make([]metadata.ID, 1),
	})
}

// elect starts a leader epoch of partition 0. Both brokers have a replica from then on, and the leader is alone in the ISR.
func (b *broker) elect(leader, epoch int32) {
	b.t.Helper()
	b.publish(metadata.PartitionRecord(topicID, &metadata.Partition{
		Leader: leader, LeaderEpoch: epoch, PartitionEpoch: b.img.Load().Partition(topicID, 0).PartitionEpoch + 1,
		Replicas: []int32{1, 2}, ISR: []int32{leader}, Directories: make([]metadata.ID, 2),
	}))
}

func (b *broker) publish(records ...*metadata.Record) {
	b.t.Helper()
	img, delta := b.img.Load().Apply(b.img.Load().Index()+1, records)
	b.img.Store(img)
	b.replicas.OnImage(img, delta)
	b.manager.OnImage(img, delta)
	b.must(b.replicas.Wait(b.t.Context()))
	synctest.Wait()
}

func (b *broker) partition(index int32) *replica.Partition {
	b.t.Helper()
	p, err := b.replicas.ByID(topicID, index)
	b.must(err)
	return p
}

// batch adds records of 100 bytes to a builder.
func (b *broker) batch(builder *record.Builder, records int) record.Batch {
	b.t.Helper()
	for range records {
		builder.Add(time.Now().UnixMilli(), nil, make([]byte, 100))
	}
	batch, err := builder.Build()
	b.must(err)
	return batch
}

func (b *broker) write(index int32, a storage.Append) {
	b.t.Helper()
	pending, err := b.partition(index).Write(replica.AnyEpoch, []storage.Append{a})
	b.must(err)
	b.must(pending.Wait(b.t.Context()))
	synctest.Wait()
}

// produce commits one batch for each number of records.
func (b *broker) produce(index int32, records ...int) {
	b.t.Helper()
	for _, n := range records {
		b.write(index, storage.Append{Batch: b.batch(record.NewBuilder(), n)})
	}
}

// member is a share consumer on its own connection.
type member struct {
	b       *broker
	name    string
	conn    *Conn
	epoch   int32 // of the next request
	expired atomic.Bool
	denied  atomic.Bool
}

var errDenied = errors.New("the member may not read the topic")

func (b *broker) member(name string) *member {
	m := &member{b: b, name: name}
	m.conn = &Conn{Expired: m.expired.Load}
	return m
}

// limits returns the fields of a fetch that does not wait, and acquires all there is.
func limits() *Fetch {
	return &Fetch{MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 500, BatchSize: 500}
}

func named(indexes ...int32) (partitions []PartitionRequest) {
	for _, index := range indexes {
		partitions = append(partitions, PartitionRequest{PartitionID: PartitionID{topicID, index}})
	}
	return partitions
}

// call is a request that may still wait for its response.
type call struct {
	t         *testing.T
	responses chan Response
	// batches has the offsets of the record batches in the response, such as "0-4 5-9".
	batches string
}

// send sends a request in the member's next epoch, and returns when the broker is idle.
func (m *member) send(q Request) *call {
	q.Group, q.Member, q.Epoch = "workers", m.name, m.epoch
	q.Authorize = func(metadata.ID) error {
		if m.denied.Load() {
			return errDenied
		}
		return nil
	}
	m.epoch++
	c := &call{t: m.b.t, responses: make(chan Response, 1)}
	m.b.manager.Serve(m.conn, &q, func(r Response) {
		for _, p := range r.Partitions {
			c.readBatches(p.Records)
		}
		c.responses <- r
	})
	synctest.Wait()
	return c
}

func (c *call) readBatches(records storage.Slice) {
	defer records.Release()
	if records.Len == 0 {
		return
	}
	rest, err := records.ReadBytes(nil)
	for err == nil && len(rest) > 0 {
		var batch record.Batch
		if batch, rest, err = record.Next(rest); err == nil {
			c.batches = strings.TrimSpace(fmt.Sprintf("%s %d-%d", c.batches, batch.BaseOffset(), batch.LastOffset()))
		}
	}
	if err != nil {
		c.t.Errorf("the response has no whole batches: %v", err)
	}
}

// fetch fetches from partition 0 without waiting.
func (m *member) fetch() *call { return m.send(Request{Partitions: named(0), Fetch: limits()}) }

// poll fetches from some partitions, and waits for up to a minute.
func (m *member) poll(indexes ...int32) *call {
	f := limits()
	f.MaxWait = time.Minute
	return m.send(Request{Partitions: named(indexes...), Fetch: f})
}

func (c *call) wantWaiting() {
	c.t.Helper()
	if len(c.responses) > 0 {
		c.t.Fatalf("got %+v, want that the request still waits", <-c.responses)
	}
}

func (c *call) response() Response {
	c.t.Helper()
	if len(c.responses) == 0 {
		c.t.Fatal("the request still waits")
	}
	return <-c.responses
}

// wantRecords checks for a response without errors. "1:0-4x2" means the offsets 0 to 4 of partition 1, in their
// second delivery.
func (c *call) wantRecords(want string) {
	c.t.Helper()
	r := c.response()
	err := r.Err
	var got []string
	for _, p := range r.Partitions {
		err = errors.Join(err, p.AckErr, p.FetchErr)
		for _, a := range p.Acquired {
			got = append(got, fmt.Sprintf("%d:%d-%dx%d", p.Index, a.First, a.Last, a.Deliveries))
		}
	}
	if strings.Join(got, " ") != want || err != nil {
		c.t.Fatalf("acquired %q, want %q; error: %v", got, want, err)
	}
}

// wantErrors checks the errors of the first partition. It must have no records.
func (c *call) wantErrors(ackErr, fetchErr error) {
	c.t.Helper()
	r := c.response()
	if r.Err != nil || len(r.Partitions) == 0 {
		c.t.Fatalf("got %+v, want a result for the partition", r)
	}
	if p := r.Partitions[0]; !errors.Is(p.AckErr, ackErr) || !errors.Is(p.FetchErr, fetchErr) || len(p.Acquired) > 0 {
		c.t.Fatalf("got the errors %v and %v, want %v and %v; acquired %v", p.AckErr, p.FetchErr, ackErr, fetchErr, p.Acquired)
	}
}

// wantRejected checks the error of the whole request.
func (c *call) wantRejected(want error) {
	c.t.Helper()
	if r := c.response(); !errors.Is(r.Err, want) {
		c.t.Fatalf("got %v, want %v", r.Err, want)
	}
}
