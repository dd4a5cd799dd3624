package copier

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const mirrorName, topicName = "legacy", "orders"

// topicID is the ID of the copy: the source's, or a generated one if the source has none.
var topicID = metadata.ID{7}

// broker is broker 1, with real replicas and logs, a real client of the source, and the real controller.
type broker struct {
	t            *testing.T
	source       *fakeSource
	manager      *Manager
	replicas     *replica.Manager
	memory       *memory.Account
	cannotRewind atomic.Bool

	logged logBuffer

	mu  sync.Mutex
	img *metadata.Image
}

// logBuffer holds the log messages of the Manager.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// wantLogged checks how often the Manager has logged a text.
func (b *broker) wantLogged(text string, times int) {
	b.t.Helper()
	b.logged.mu.Lock()
	defer b.logged.mu.Unlock()
	if log := b.logged.text.String(); strings.Count(log, text) != times {
		b.t.Fatalf("want %q %d times in the log:\n%s", text, times, log)
	}
}

var defaults = sync.OnceValues(func() (*config.Config, error) { return config.Load(config.Sources{}) })

// onBroker runs a test on fake time. The mirror exists, and has no topic yet.
func onBroker(t *testing.T, test func(t *testing.T, b *broker)) {
	t.Helper()
	if !synctestsTag {
		t.Skip("the mutexes of kgo can stop fake time without -tags synctests; run make test")
	}
	synctest.Test(t, func(t *testing.T) {
		b := &broker{t: t, source: newFakeSource(t), memory: memory.New(256 << 20), img: metadata.Empty()}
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
			Lease:      func() bool { return true },
		})
		b.must(err)
		fs := vfstest.NewMem()
		b.must(fs.MkdirAll("/data"))
		dir, err := storage.OpenDirectory(storage.DirectoryOptions{
			FS: fs, Path: "/data", Clock: clock.Wall{}, Logger: logger, ID: metadata.ID{15: 201}, OnFlush: b.replicas.NewOnFlush(), OnFail: b.replicas.OnFail,
		})
		b.must(err)
		b.must(dir.Recover(t.Context()))
		b.replicas.Open(dir.Set())
		sources := source.New(source.Options{
			NodeID: 1, Dial: b.source.dial, Logger: logger,
			Locate:   func(mirror string) (string, error) { return mirror + ".properties", nil },
			ReadFile: func(string) ([]byte, error) { return []byte("bootstrap.servers=source:9092"), nil },
		})
		b.manager = New(Options{
			NodeID: 1, Cluster: b, Replicas: b.replicas, Sources: sources, Memory: b.memory, RewindOffsets: b.rewindOffsets,
			Registerer: registry, Clock: clock.Wall{}, Logger: slog.New(slog.NewTextHandler(&b.logged, nil)),
		})

		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		for _, run := range []func(context.Context) error{dir.Run, b.replicas.Run, sources.Run, b.manager.Run} {
			running.Go(func() {
				if err := run(ctx); err != nil && !errors.Is(err, context.Canceled) {
					t.Error(err)
				}
			})
		}
		defer func() {
			cancel()
			running.Wait()
			b.source.close()
			b.must(dir.Close(context.Background()))
			if used := b.memory.Used(); used != 0 {
				t.Errorf("%d bytes remain reserved after the shutdown", used)
			}
		}()
		b.do(&clusterv1.Command{Kind: &clusterv1.Command_FormCluster{FormCluster: &clusterv1.FormCluster{ClusterId: "standby"}}})
		b.register(1)
		b.do(&clusterv1.Command{Kind: &clusterv1.Command_PutMirror{PutMirror: &clusterv1.PutMirror{
			Create: true, Mirror: &clusterv1.Mirror{Name: mirrorName, SourceClusterId: sourceCluster},
		}}})
		test(t, b)
	})
}

// mirroring runs a test with a complete copy of the offsets 0 to 5 in partition 0, in two batches.
func mirroring(t *testing.T, test func(t *testing.T, b *broker)) {
	t.Helper()
	onBroker(t, func(t *testing.T, b *broker) {
		b.source.produce(0, 3, 3)
		b.mirrorTopic()
		b.wantComplete(0)
		test(t, b)
	})
}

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

func (b *broker) rewindOffsets(context.Context) error {
	if b.cannotRewind.Load() {
		return errors.New("the group coordinator is not available")
	}
	return nil
}

// Image implements Cluster.
func (b *broker) Image() *metadata.Image {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.img
}

// Submit implements Cluster.
func (b *broker) Submit(_ context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	records, answer := controller.Decide(b.img, cmd, controller.Env{NewID: func() metadata.ID { return topicID }, Intn: func(int) int { return 0 }})
	b.applyLocked(records)
	return answer, nil
}

func (b *broker) applyLocked(records []*metadata.Record) {
	img, delta := b.img.Apply(b.img.Index()+1, records)
	b.replicas.OnImage(img, delta)
	b.manager.OnImage(img, delta)
	b.img = img
}

func (b *broker) publish(records ...*metadata.Record) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.applyLocked(records)
}

// do submits a command, and gives the broker two seconds to act on it.
func (b *broker) do(cmd *clusterv1.Command) {
	b.t.Helper()
	answer, _ := b.Submit(b.t.Context(), cmd)
	b.must(metadata.AnswerError(answer))
	pass(2 * time.Second)
}

func (b *broker) register(id int32) {
	b.publish(metadata.BrokerRecord(&metadata.Broker{
		ID: id, Epoch: 1, Incarnation: metadata.ID{1}, Directories: []metadata.ID{{15: 200 + byte(id)}},
		Listeners: []metadata.Listener{{Host: "broker", Port: id}},
	}))
}

// mirrorTopic creates the copy of the source's topic, with settings of the form name=value.
func (b *broker) mirrorTopic(settings ...string) {
	b.t.Helper()
	topic := &clusterv1.MirrorSourceTopic{Name: topicName}
	b.source.change(func(s *sourceState) {
		topic.SourceTopicId, topic.LeaderEpochs = bytes.Clone(s.topicID[:]), []int32{s.epoch, s.epoch}
	})
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		topic.Configs = append(topic.Configs, &clusterv1.MirrorSourceTopic_Config{Name: name, Value: &value})
		b.source.change(func(s *sourceState) { s.configs[name] = value })
	}
	b.do(&clusterv1.Command{Kind: &clusterv1.Command_SyncMirrorTopic{SyncMirrorTopic: &clusterv1.SyncMirrorTopic{Mirror: mirrorName, Topic: topic}}})
}

const (
	pause    = clusterv1.ChangeMirror_ACTION_PAUSE
	resume   = clusterv1.ChangeMirror_ACTION_RESUME
	promote  = clusterv1.ChangeMirror_ACTION_PROMOTE
	failover = clusterv1.ChangeMirror_ACTION_FAILOVER
)

// change applies an action to some topics, or to the whole mirror.
func (b *broker) change(action clusterv1.ChangeMirror_Action, topics ...string) {
	b.t.Helper()
	b.do(&clusterv1.Command{Kind: &clusterv1.Command_ChangeMirror{ChangeMirror: &clusterv1.ChangeMirror{
		Mirror: mirrorName, Action: action, Topics: topics, NowMs: time.Now().UnixMilli(),
	}}})
}

// state returns the metadata of partition 0.
func (b *broker) state() *metadata.Partition { return b.Image().Partition(topicID, 0) }

// elect starts a leader epoch of partition 0. Broker 2 has a replica from then on, and never fetches.
func (b *broker) elect(leader int32, isr ...int32) {
	if b.Image().Broker(2) == nil {
		b.register(2)
	}
	p := *b.state()
	p.Leader, p.LeaderEpoch, p.PartitionEpoch = leader, p.LeaderEpoch+1, p.PartitionEpoch+1
	p.Replicas, p.ISR, p.Directories = []int32{1, 2}, isr, make([]metadata.ID, 2)
	b.publish(metadata.PartitionRecord(topicID, &p), metadata.MirrorPartitionRecord(topicID, 0, p.Mirror()))
	pass(2 * time.Second)
}

// status returns nil if the broker reports none for the partition.
func (b *broker) status(index int32) *mirrorv1.PartitionStatus {
	for _, s := range b.manager.Status(mirrorName) {
		if s.GetIndex() == index {
			return s
		}
	}
	return nil
}

func (b *broker) partition(index int32) *replica.Partition {
	b.t.Helper()
	p, err := b.replicas.ByID(topicID, index)
	b.must(err)
	return p
}

// offsets returns the bounds of the local log of a partition.
func (b *broker) offsets(index int32) replica.Offsets {
	b.t.Helper()
	offsets, err := b.partition(index).Offsets()
	b.must(err)
	return offsets
}

// log returns the committed batches of a partition.
func (b *broker) log(index int32) (batches []byte) {
	b.t.Helper()
	r, err := b.partition(index).ReadLeader(replica.ReadRequest{
		Offset: b.offsets(index).Start, LeaderEpoch: -1, LastFetchedEpoch: -1, MaxBytes: 64 << 20, MinOne: true,
	})
	b.must(err)
	defer r.Records.Release()
	if r.Records.Len > 0 {
		batches, err = r.Records.ReadBytes(nil)
		b.must(err)
	}
	return batches
}

// wantComplete checks that a partition has the same bytes as the source, and reports no error.
func (b *broker) wantComplete(index int32) {
	b.t.Helper()
	var want []byte
	b.source.change(func(s *sourceState) { want = concat(s.logs[index].batches) })
	if got, status := b.log(index), b.status(index); !bytes.Equal(got, want) || status.GetError() != "" {
		b.t.Fatalf("the copy has %d bytes that differ from the source's %d, or an error; its status is %v", len(got), len(want), status)
	}
}

func concat(batches []record.Batch) (records []byte) {
	for _, b := range batches {
		records = append(records, b...)
	}
	return records
}

// wantEnd checks the log end offset of partition 0.
func (b *broker) wantEnd(want int64) {
	b.t.Helper()
	if got := b.offsets(0).End; got != want {
		b.t.Fatalf("the copy ends at offset %d, want %d; its status is %v", got, want, b.status(0))
	}
}

// wantError checks that the status of partition 0 has an error with a text.
func (b *broker) wantError(text string) {
	b.t.Helper()
	if got := b.status(0).GetError(); !strings.Contains(got, text) {
		b.t.Fatalf("the partition reports the error %q, want %q", got, text)
	}
}

func (b *broker) wantNotStopped() {
	b.t.Helper()
	if origin := b.Image().TopicByID(topicID).Mirror; origin.GetState() != clusterv1.MirrorState_MIRROR_STATE_MIRRORING {
		b.t.Fatalf("the topic is not mirrored any more: %v", origin)
	}
}

func (b *broker) wantStopped(reason string) {
	b.t.Helper()
	origin := b.Image().TopicByID(topicID).Mirror
	if origin.GetState() != clusterv1.MirrorState_MIRROR_STATE_STOPPED || !strings.Contains(origin.GetReason(), reason) {
		b.t.Fatalf("the topic is %v, want it stopped because %q; partition 0 reports %v", origin, reason, b.status(0))
	}
}
