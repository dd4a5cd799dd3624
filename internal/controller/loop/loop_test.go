package loop

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	mrand "math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/quota"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// The tests of package cluster run the loop over Raft. These run it alone.

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// memoryLog is a log whose members are the nodes 1 to 3. An entry takes appendTime.
type memoryLog struct {
	image atomic.Pointer[metadata.Image]
}

const appendTime = 10 * time.Millisecond

func newMemoryLog(img *metadata.Image) *memoryLog {
	l := &memoryLog{}
	l.image.Store(img)
	return l
}

func (l *memoryLog) Append(entry []byte) (*metadata.Image, error) {
	time.Sleep(appendTime)
	e, err := metadata.Decode(entry)
	if err != nil {
		return nil, err
	}
	img, _ := l.Image().ApplyEntry(l.Image().Index()+1, e)
	l.image.Store(img)
	return img, nil
}

func (l *memoryLog) Image() *metadata.Image         { return l.image.Load() }
func (*memoryLog) Barrier() error                   { return nil }
func (*memoryLog) Confirm(_, _ uint64) error        { return nil }
func (*memoryLog) AnnounceCommit(_, _ uint64)       {}
func (*memoryLog) IsMember(node int32) bool         { return node <= 3 }
func (*memoryLog) Lateness(time.Time) time.Duration { return 0 }

// quietHost has published nothing.
type quietHost struct{}

func (quietHost) Formation() *clusterv1.FormCluster { return &clusterv1.FormCluster{ClusterId: "c"} }
func (quietHost) Image() *metadata.Image            { return metadata.Empty() }
func (quietHost) Digest(uint64) (uint64, bool)      { return 0, false }
func (quietHost) Diverged(uint64, int32)            {}

func (k *knownProcesses) Met(int32, [16]byte) bool { return true }

func testOptions() Options {
	return Options{
		NodeID: 1, Host: quietHost{}, Nodes: &knownProcesses{},
		Env: controller.Env{
			NewID: func() (id [16]byte) { rand.Read(id[:]); return id }, Intn: mrand.IntN, Partitions: 1,
			Limits: controller.Limits{EntryBytes: 1 << 20},
		},
		Beat: 100 * time.Millisecond, Session: 450 * time.Millisecond, LogEndsWait: 30 * time.Second, LeaderCheck: -1,
		Quotas: quota.New(quota.Options{}), Clock: clock.Wall{}, Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(),
	}
}

func createTopic(name string) *clusterv1.Command {
	return &clusterv1.Command{Kind: &clusterv1.Command_CreateTopics{CreateTopics: &clusterv1.CreateTopics{
		Topics: []*clusterv1.CreateTopics_Topic{{Name: name, NumPartitions: 1, ReplicationFactor: 1}},
	}}}
}

// leading runs f with an active controller in term 7, which has the brokers 1 to 4.
func leading(t *testing.T, f func(t *testing.T, l *Loop, log *memoryLog)) {
	synctest.Test(t, func(t *testing.T) {
		l, log := New(testOptions()), newMemoryLog(imageWithBrokers(1, 2, 3, 4))
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { l.Run(ctx) })
		l.Begin(log, 7)
		for l.Image() == nil {
			time.Sleep(appendTime)
		}
		f(t, l, log)
	})
}

// occupy keeps the loop busy until the returned function is called.
func occupy(t *testing.T, l *Loop) (release func()) {
	released := make(chan struct{})
	go func() { _ = l.Exclusive(t.Context(), func() error { <-released; return nil }) }()
	synctest.Wait()
	return func() { close(released) }
}

func TestAFullQueueRejectsOnlyClients(t *testing.T) {
	leading(t, func(t *testing.T, l *Loop, log *memoryLog) {
		release := occupy(t, l)
		var callers sync.WaitGroup
		decide := func(cmd *clusterv1.Command) {
			if a, err := l.Decide(t.Context(), cmd); err != nil || a.GetCode() != 0 {
				t.Errorf("%v: %v, %v", cmd, a, err)
			}
		}
		for n := range queueBounds[controller.ClassClient] {
			callers.Go(func() { decide(createTopic(fmt.Sprint("t", n))) })
		}
		synctest.Wait()
		if a, err := l.Decide(t.Context(), createTopic("rejected")); err != nil || int16(a.GetCode()) != metadata.CodeRequestTimedOut {
			t.Errorf("%v, %v, want REQUEST_TIMED_OUT", a, err)
		}
		callers.Go(func() {
			decide(&clusterv1.Command{Kind: &clusterv1.Command_AllocateProducerIds{AllocateProducerIds: &clusterv1.AllocateProducerIds{BrokerId: 1, BrokerEpoch: 1}}})
		})
		synctest.Wait()
		release()
		callers.Wait()
		if n := log.Image().TopicCount(); n != queueBounds[controller.ClassClient] {
			t.Errorf("%d topics, want those that were queued", n)
		}
	})
}

func TestTheEndOfATermRejectsWhatWaits(t *testing.T) {
	leading(t, func(t *testing.T, l *Loop, log *memoryLog) {
		l.End(newMemoryLog(nil)) // of an earlier Raft instance
		if term, err := l.Confirm(t.Context()); term != 7 || err != nil {
			t.Fatalf("term %d, %v", term, err)
		}
		defer occupy(t, l)()
		errs := make(chan error, 3)
		go func() { _, err := l.Decide(t.Context(), createTopic("t")); errs <- err }()
		go func() { _, err := l.Confirm(t.Context()); errs <- err }()
		go func() { errs <- l.Exclusive(t.Context(), func() error { return nil }) }()
		synctest.Wait()
		l.End(log)
		for range cap(errs) {
			if err := <-errs; !errors.Is(err, ErrNotController) {
				t.Errorf("%v, want ErrNotController", err)
			}
		}
	})
}

func TestOnlyMembersAreUnfenced(t *testing.T) {
	leading(t, func(t *testing.T, l *Loop, _ *memoryLog) {
		for node, want := range map[int32]int16{3: metadata.CodeNone, 4: metadata.CodeBrokerIDNotRegistered} {
			unfence := &clusterv1.UnfenceBroker{BrokerId: node, BrokerEpoch: int64(node)}
			if a, err := l.Decide(t.Context(), &clusterv1.Command{Kind: &clusterv1.Command_UnfenceBroker{UnfenceBroker: unfence}}); err != nil || int16(a.GetCode()) != want {
				t.Errorf("node %d: %v, %v, want code %d", node, a, err, want)
			}
		}
	})
}
