package binding

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// table is a machine that maps keys to values.
type table map[string]string

func (m table) Apply(r coordinator.Record) error {
	m[string(r.Key)] = string(r.Value)
	return nil
}

func (table) Committed(coordinator.Position)                 {}
func (table) Loaded(coordinator.Now) coordinator.Result      { return coordinator.Result{} }
func (table) Expire(coordinator.Now, any) coordinator.Result { return coordinator.Result{} }
func (table) Unload() []coordinator.Reply                    { return nil }

const tableTopic = "__table"

var tableID = metadata.ID{1}

// broker is broker 1 with real replicas and logs, and a coordinator of tables. The test acts as the controller.
type broker struct {
	t        *testing.T
	replicas *replica.Manager
	tables   *Coordinator[table]
	img      *metadata.Image
	index    uint64 // of the last metadata entry
	epoch    int32  // of the last leadership
}

// onBroker runs a test on fake time.
func onBroker(t *testing.T, test func(t *testing.T, b *broker)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := &broker{t: t, img: metadata.Empty()}
		log, reg, wall := slog.New(slog.DiscardHandler), prometheus.NewRegistry(), clock.NewManual(batchTime)
		cfg, err := config.Load(config.Sources{})
		b.must(err)
		b.replicas, err = replica.New(replica.Options{
			NodeID: 1, Resolve: config.NewLive(cfg).Topic, Logger: log, Registerer: reg,
			MaxLag:     time.Hour,
			Created:    func(context.Context, []replica.Created) error { return nil },
			Follow:     func(*replica.Partition, int32, int32) {},
			ChangeISRs: func(context.Context, []*replica.ISRChange) error { return nil },
			Failed:     func(context.Context, []replica.FailedLog) error { return nil },
			Slow:       func() bool { return false },
			Lease:      func() bool { return true },
		})
		b.must(err)
		fs := vfstest.NewMem()
		b.must(fs.MkdirAll("/data"))
		dir, err := storage.OpenDirectory(storage.DirectoryOptions{
			FS: fs, Path: "/data", Clock: wall, Logger: log, ID: metadata.ID{15: 200}, OnFlush: b.replicas.NewOnFlush(), OnFail: b.replicas.OnFail,
		})
		b.must(err)
		b.must(dir.Recover(t.Context()))
		b.replicas.Open(dir.Set())
		o := Options{NodeID: 1, Replicas: b.replicas, Clock: wall, Logger: log, Registerer: reg}
		b.tables = New(o, tableTopic, func(int32) table { return table{} })

		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		for _, run := range []func(context.Context) error{dir.Run, b.replicas.Run, b.tables.Run} {
			running.Go(func() {
				if err := run(ctx); err != nil && !errors.Is(err, context.Canceled) {
					t.Error(err)
				}
			})
		}
		defer func() {
			cancel()
			running.Wait()
			b.must(dir.Close(context.Background()))
		}()
		for id := range int32(2) {
			b.publish(metadata.BrokerRecord(&metadata.Broker{
				ID: 1 + id, Epoch: 1, Incarnation: metadata.ID{1}, Directories: []metadata.ID{{15: 200 + byte(id)}},
				Listeners: []metadata.Listener{{Host: "h", Port: 1 + id}},
			}))
		}
		test(t, b)
	})
}

func (b *broker) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *broker) publish(records ...*metadata.Record) {
	b.index++
	img, delta := b.img.Apply(b.index, records)
	b.img = img
	b.replicas.OnImage(img, delta)
	b.tables.OnImage(img, delta)
	time.Sleep(time.Second)
	synctest.Wait()
}

// create creates the topic with one partition, which broker 1 leads.
func (b *broker) create(id metadata.ID) {
	b.publish(metadata.TopicRecord(id, tableTopic), b.leadership(id, 1))
}

// leadership returns the record that starts a new leader epoch. The ISR is broker 1 and the followers.
func (b *broker) leadership(id metadata.ID, leader int32, followers ...int32) *metadata.Record {
	b.epoch++
	replicas := append([]int32{1}, followers...)
	return metadata.PartitionRecord(id, &metadata.Partition{
		Leader: leader, LeaderEpoch: b.epoch, PartitionEpoch: b.epoch,
		Replicas: replicas, ISR: replicas, Directories: make([]metadata.ID, len(replicas)),
	})
}

func (b *broker) put(key, value string) error {
	result := make(chan error, 1)
	reply := func(err error) { result <- err }
	b.tables.SubmitWrite(key, func(table, coordinator.Now) coordinator.Result {
		record := coordinator.Record{Key: []byte(key), Value: []byte(value)}
		return coordinator.Result{Key: key, Records: []coordinator.Record{record}, Replies: []coordinator.Reply{reply}}
	}, reply)
	return <-result
}

func (b *broker) get(key string) (value string, err error) {
	result := make(chan error, 1)
	reply := func(err error) { result <- err }
	b.tables.Submit(key, func(m table, _ coordinator.Now) coordinator.Result {
		value = m[key]
		return coordinator.Result{Key: key, Replies: []coordinator.Reply{reply}}
	}, reply)
	err = <-result
	return value, err
}

func (b *broker) want(key, value string) {
	b.t.Helper()
	if got, err := b.get(key); got != value || err != nil {
		b.t.Errorf("%s is %q, want %q; error: %v", key, got, value, err)
	}
}

func TestShardsFollowTheImage(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		if err := b.put("k", "early"); !errors.Is(err, coordinator.ErrNotCoordinator) {
			t.Errorf("without the topic: %v", err)
		}
		b.create(tableID)
		b.must(b.put("k", "v"))

		b.publish(b.leadership(tableID, metadata.NoLeader))
		if _, err := b.get("k"); !errors.Is(err, coordinator.ErrNotCoordinator) {
			t.Errorf("without leadership: %v", err)
		}
		b.publish(b.leadership(tableID, 1))
		b.want("k", "v")

		// The leader epochs of a recreated topic start again, below the epoch of the old shard.
		recreated := metadata.ID{2}
		b.epoch = 0
		removal := &metadata.Record{Kind: &metadatav1.Record_TopicRemoved{TopicRemoved: &metadatav1.TopicRemoved{Id: tableID[:]}}}
		b.publish(removal, metadata.TopicRecord(recreated, tableTopic), b.leadership(recreated, 1))
		b.want("k", "")
	})
}

// The shard of a newer leader epoch may be loaded already, and would not know of records that an older one appends.
func TestOnlyTheCurrentEpochLoadsAndAppends(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.create(tableID)
		l := b.tables.logOf(tableID, 0)
		p, _, err := l.awaitLeader(t.Context(), b.epoch)
		b.must(err)
		records := []coordinator.Record{{Key: []byte("k"), Value: []byte("v")}}
		appendIn := func(epoch int32) error {
			result := make(chan error, 1)
			if err := l.Append(epoch, records, func(err error) { result <- err }); err != nil {
				return err
			}
			return <-result
		}
		for _, wrong := range []int32{b.epoch - 1, b.epoch + 1} {
			if err := l.Load(t.Context(), wrong, table{}.Apply, func(error) {}); !errors.Is(err, coordinator.ErrNotCoordinator) {
				t.Errorf("load in epoch %d: %v", wrong, err)
			}
			if err := appendIn(wrong); !errors.Is(err, coordinator.ErrNotCoordinator) {
				t.Errorf("append in epoch %d: %v", wrong, err)
			}
		}
		b.must(appendIn(b.epoch))

		led := b.epoch
		b.publish(b.leadership(tableID, metadata.NoLeader))
		if err := appendIn(led); !errors.Is(err, coordinator.ErrNotCoordinator) {
			t.Errorf("append without leadership: %v", err)
		}
		if end := p.LocalLog().End(); end != 1 {
			t.Errorf("the log ends at %d, want 1", end)
		}
	})
}

func TestRecordsAboveTheHighWatermarkAreInherited(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.create(tableID)
		b.must(b.put("k", "replaced"))
		b.must(b.put("k", "committed"))
		b.publish(b.leadership(tableID, 1, 2)) // broker 2 never fetches
		if err := b.put("k", "stalled"); !errors.Is(err, coordinator.ErrTimedOut) {
			t.Fatalf("a write that the follower does not fetch: %v", err)
		}
		var got []string
		b.must(b.tables.logOf(tableID, 0).Load(t.Context(), b.epoch, func(r coordinator.Record) error {
			got = append(got, fmt.Sprint(string(r.Value), " ", r.Position == coordinator.Inherited))
			return nil
		}, func(error) {}))
		if want := []string{"committed false", "stalled true"}; !slices.Equal(got, want) {
			t.Errorf("loaded %q, want %q", got, want)
		}
	})
}
