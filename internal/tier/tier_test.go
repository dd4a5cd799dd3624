package tier

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// localCluster decides commands with the real controller, without Raft.
type localCluster struct{ img *metadata.Image }

func (c *localCluster) Image() *metadata.Image     { return c.img }
func (c *localCluster) Sync(context.Context) error { return nil }

func (c *localCluster) Submit(_ context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error) {
	records, answer := controller.Decide(c.img, cmd, controller.Env{})
	c.img, _ = c.img.Apply(c.img.Index()+1, records)
	return answer, metadata.CheckRecords(records)
}

func newLeader(store objectstore.Store) *leader {
	id := metadata.ID{1}
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		{Kind: &metadatav1.Record_ClusterFormed{ClusterFormed: &metadatav1.ClusterFormed{ClusterId: "c"}}},
		metadata.FeatureRecord(metadata.TieredVersion, 1),
		metadata.BrokerRecord(&metadata.Broker{ID: 1, Store: "s", Listeners: []metadata.Listener{{Host: "h", Port: 1}}}),
		metadata.TopicRecord(id, "t"),
		metadata.ConfigRecord("t", map[string]string{"remote.storage.enable": "true"}),
		metadata.PartitionRecord(id, &metadata.Partition{Leader: 1, LeaderEpoch: 5, Replicas: []int32{1}, ISR: []int32{1}}),
	})
	m := New(Options{
		NodeID: 1, Store: store, Cluster: &localCluster{img}, Clock: clock.Wall{}, Registerer: prometheus.NewRegistry(),
		Settings: func() config.Tiering { return config.Tiering{} }, FS: vfstest.NewMem(), PlacePath: "/" + PlaceFile,
	})
	m.owned.Store(true)
	return &leader{m: m, id: manifest.Partition{Topic: id}, epoch: 5}
}

func viewOf(l *leader) *view {
	p := l.m.o.Cluster.Image().Partition(l.id.Topic, 0).Tier()
	return &view{leader: l, cluster: "c", pointer: p, version: p.Version + 1}
}

// commitObjects commits manifest entries of 1,000 offsets each, without their data.
func commitObjects(ctx context.Context, v *view, n int64) error {
	root, err := v.m.loadManifest(ctx, v.id, v.pointer)
	if err != nil {
		return err
	}
	var objects []manifest.Object
	for i := range n {
		start := v.pointer.End + 1000*i
		objects = append(objects, manifest.Object{Name: v.newName(), Extent: manifest.Extent{Start: start, End: start + 1000, Bytes: objectBytes}})
	}
	root.Append(objects, []manifest.Epoch{{Epoch: v.epoch}})
	return v.commit(ctx, root)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestStateDoesNotGrowWithObjects(t *testing.T) {
	measure := func(objects int64) (raft int, heap int64) {
		store := storetest.NewMem()
		l := newLeader(store)
		must(t, commitObjects(t.Context(), viewOf(l), objects-1))
		must(t, commitObjects(t.Context(), viewOf(l), 1))
		p := viewOf(l).pointer
		if p.Bytes != objects*objectBytes {
			t.Fatalf("pointer %+v", p)
		}
		liveHeap() // settles what earlier tests have left
		with := liveHeap()
		runtime.KeepAlive(l)
		heap = with - liveHeap()
		runtime.KeepAlive(store)
		return metadata.RecordSize(metadata.TierRecord(metadata.ID{}, 0, p)), heap
	}
	smallRaft, smallHeap := measure(100)
	raft, heap := measure(100_000)
	t.Logf("Raft record: %d and %d bytes; heap of manager and image: %d and %d bytes", smallRaft, raft, smallHeap, heap)
	if raft > 2*smallRaft || heap > 2*smallHeap {
		t.Error("100,000 objects need more than twice the state of 100")
	}
}

func TestTheControllerFencesCommits(t *testing.T) {
	trim := func(v *view, start int64) error {
		return v.m.trim(t.Context(), &clusterv1.TrimTier{Leader: v.m.leadership(v.id, v.epoch), Start: start})
	}
	for name, overtake := range map[string]func(*view) error{
		"another epoch":       func(v *view) error { v.epoch--; return nil },
		"another leader":      func(v *view) error { v.m.o.NodeID++; return nil },
		"another commit":      func(v *view) error { return commitObjects(t.Context(), v, 1) },
		"all records expired": func(v *view) error { return trim(v, v.pointer.End) },
		"an adoption": func(v *view) error {
			return v.m.submit(t.Context(), &clusterv1.Command{Kind: &clusterv1.Command_AdoptStore{AdoptStore: &clusterv1.AdoptStore{Sequence: 9}}})
		},
	} {
		l := newLeader(storetest.NewMem())
		must(t, commitObjects(t.Context(), viewOf(l), 2))
		v := viewOf(l)
		must(t, trim(v, 1500))
		if must(t, commitObjects(t.Context(), v, 1)); viewOf(l).pointer.Start != 1500 {
			t.Fatal("an upload has undone a concurrent deletion")
		}
		v = viewOf(l)
		must(t, overtake(v))
		before := viewOf(l).pointer
		if err := commitObjects(t.Context(), v, 2); !errors.Is(err, errInterrupted) || viewOf(l).pointer != before {
			t.Errorf("%s: error %v, pointer %+v", name, err, viewOf(l).pointer)
		}
	}
}

func TestLateOwnerWritesAreHarmless(t *testing.T) {
	store := storetest.NewFaults(storetest.NewMem())
	m := newLeader(store).m
	complete := store.Inject(storetest.Rule{Ops: storetest.Put, Times: 1, Mode: storetest.Late})
	if err := m.claim(t.Context(), 0); !errors.Is(err, storetest.ErrInjected) {
		t.Fatal(err)
	}
	must(t, m.claim(t.Context(), 3))
	complete()
	must(t, m.claim(t.Context(), 0))

	must(t, objectstore.PutBytes(t.Context(), store, "c/owner/00000000000000000004-0000000000000000", nil))
	if err := m.claim(t.Context(), 0); !errors.Is(err, errForeign) || m.owned.Load() {
		t.Errorf("after a concurrent renewal by a copy: %v", err)
	}
}

func TestBrokersMustAgreeOnTheStore(t *testing.T) {
	for want, other := range map[string]metadata.Broker{"uses elsewhere": {Store: "elsewhere"}, "plugin": {StoreError: "plugin"}, "has none": {}} {
		m := newLeader(storetest.NewMem()).m
		c := m.o.Cluster.(*localCluster)
		other.ID, other.Listeners = 2, c.img.Broker(1).Listeners
		c.img, _ = c.img.Apply(2, []*metadata.Record{metadata.BrokerRecord(&other)})
		if problems := fmt.Sprint(Disagreement(c.img)); m.claim(t.Context(), 0) == nil || m.owned.Load() || !strings.Contains(problems, want) {
			t.Errorf("problems %s, want %q", problems, want)
		}
		if other.Store == "" { // as after "cluster upgrade"
			m.o.NodeID, m.o.Location = 2, "s"
			must(t, m.claim(t.Context(), 0))
		}
	}
}

func TestABrokerNeedsTheMarkersOfMostBrokers(t *testing.T) {
	for name, test := range map[string]struct {
		current, earlier int32 // the other brokers, by release
		marked           []int32
		shared           bool
	}{
		"a single node":                {shared: true},
		"separate stores":              {current: 2},
		"one of three has another":     {current: 2, marked: []int32{2}, shared: true},
		"two stores for four brokers":  {current: 3, marked: []int32{2}},
		"a removed broker":             {current: 1, marked: []int32{9}},
		"the first upgraded broker":    {earlier: 2, shared: true},
		"the second one has another":   {current: 1, earlier: 1},
		"the second one shares it too": {current: 1, earlier: 1, marked: []int32{2}, shared: true},
	} {
		store := storetest.NewFaults(storetest.NewMem())
		m := newLeader(store).m
		c := m.o.Cluster.(*localCluster)
		for i := range test.current + test.earlier {
			b := &metadata.Broker{ID: 2 + i, Store: "s", Listeners: c.img.Broker(1).Listeners, Fenced: true}
			if i < test.current {
				b.Features = metadata.SupportedFeatures()
			}
			c.img, _ = c.img.Apply(c.img.Index()+1, []*metadata.Record{metadata.BrokerRecord(b)})
		}
		for _, id := range test.marked {
			must(t, objectstore.PutBytes(t.Context(), store, markerKey(c.img, id, 0), nil))
		}
		for range 2 {
			if err := m.checkShared(t.Context()); (err == nil) != test.shared || m.Owned() != test.shared {
				t.Errorf("%s: error %v, owned %t", name, err, m.Owned())
			}
		}
		if puts := store.Count(storetest.Put) - int64(len(test.marked)); puts != 1 {
			t.Errorf("%s: the broker has written its marker %d times", name, puts)
		}
	}
}

func TestACopyOfTheMarkersIsNoSharedStore(t *testing.T) {
	for name, restarted := range map[string][]int32{"this broker has moved": {1}, "the others have moved": {2, 3}} {
		store := storetest.NewMem()
		m := newLeader(store).m
		c := m.o.Cluster.(*localCluster)
		register := func(id int32) {
			epoch := c.img.Index() + 1
			b := &metadata.Broker{ID: id, Epoch: int64(epoch), Listeners: c.img.Broker(1).Listeners, Features: metadata.SupportedFeatures()}
			c.img, _ = c.img.Apply(epoch, []*metadata.Record{metadata.BrokerRecord(b)})
		}
		markOthers := func() {
			for _, id := range []int32{2, 3} {
				must(t, objectstore.PutBytes(t.Context(), store, markerKey(c.img, id, currentGeneration(c.img)), nil))
			}
		}
		for id := range int32(3) {
			register(id + 1)
		}
		markOthers()
		must(t, m.checkShared(t.Context()))
		for _, id := range restarted {
			register(id)
		}
		if err := m.checkShared(t.Context()); !errors.Is(err, errUnshared) {
			t.Errorf("%s: the check returned %v", name, err)
		}
		markOthers()
		must(t, m.checkShared(t.Context()))
		if keys, err := m.list(t.Context(), markerPrefix(c.img)); len(parseMarkers(c.img, keys)[1]) != 1 {
			t.Errorf("%s: the markers are %q, and the error is %v", name, keys, err)
		}
	}
}

func TestAMendedManifestCoversTheMostOffsets(t *testing.T) {
	v := &view{leader: &leader{m: &Manager{}}, pointer: metadata.TierPointer{Start: 5, End: 50}}
	stored := func(version, start, end int64) candidate {
		return v.intact(manifest.Object{Name: metadata.ObjectName{Version: version}, Extent: manifest.Extent{Start: start, End: end, Bytes: 1}})
	}
	missing, corrupt := candidate{Object: stored(1, 0, 50).Object, weight: missingWeight}, stored(1, 0, 50)
	corrupt.weight += corruptionWeight
	for want, candidates := range map[string][]candidate{
		"[5-50:lost]":                 nil,
		"[0-50:1]":                    {corrupt, stored(2, 6, 50)},
		"[5-20:2 20-50:2]":            {corrupt, stored(2, 20, 50), stored(2, 5, 20)},
		"[5-20:lost 20-50:2]":         {missing, stored(2, 20, 50)},
		"[0-10:3 10-40:1 40-50:lost]": {stored(2, 0, 10), stored(3, 0, 10), stored(1, 10, 40), stored(4, 30, 50)},
		"[0-10:1 10-30:lost 30-50:4]": {stored(1, 0, 10), stored(4, 30, 50)},
	} {
		var got []string
		for _, o := range v.fillGaps(heaviestChain(candidates)) {
			if o.Placeholder() {
				got = append(got, fmt.Sprintf("%d-%d:lost", o.Start, o.End))
			} else {
				got = append(got, fmt.Sprintf("%d-%d:%d", o.Start, o.End, o.Name.Version))
			}
		}
		if fmt.Sprint(got) != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}

func TestCopyLag(t *testing.T) {
	segments := []span{{bytesAfter: 30, retainFrom: 100}, {bytesAfter: 20, retainFrom: 200}, {bytesAfter: 10, retainFrom: 300}}
	for _, test := range []struct {
		millis, bytes, now int64
		want               int
	}{
		{0, -1, 300, 3}, {500, 0, 300, 3}, {200, -1, 300, 1}, {200, 20, 300, 2}, {-1, 31, 300, 0}, {-1, -1, 300, 0}, {500, -1, 99, 3},
	} {
		settings := &config.Topic{RemoteCopyLagMillis: test.millis, RemoteCopyLagBytes: test.bytes, LocalRetentionMillis: -1, LocalRetentionBytes: -1}
		if got := len(dueSegments(segments, settings, test.now)); got != test.want {
			t.Errorf("%+v: %d segments are due", test, got)
		}
	}
}

func TestCopyQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, began := newLeader(nil).m, time.Now()
		m.o.Settings = func() config.Tiering { return config.Tiering{CopyBytesPerSecond: 100} }
		for range 4 {
			must(t, m.putData(t.Context(), 250, func(context.Context) error { return nil }))
		}
		if took := time.Since(began); took != 7500*time.Millisecond {
			t.Errorf("the fourth upload started after %v of fake time", took)
		}
	})
}
