package upgrade

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/chronik-stream/chronik/internal/client/backups"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/restores"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	"github.com/chronik-stream/chronik/test/harness/history"
)

// serviceFiles are the paths of a fixture that recordServices has written.
type serviceFiles struct {
	archive   string
	view      string // before the shutdown
	pointView string // at the restore point
}

// TestEarlierServices continues the tiering, backups, schemas and mirror of an earlier release. Each case starts
// from the stored files.
func TestEarlierServices(t *testing.T) {
	for _, from := range []release{v040} {
		t.Run(from.version, func(t *testing.T) {
			base := filepath.Join("testdata", from.version, "services")
			files := serviceFiles{archive: base + ".tar.gz", view: base + ".txt", pointView: base + "-point.txt"}
			if *update {
				recordServices(t, from, files)
			}
			dir := unpack(t, files.archive)
			for name, test := range map[string]func(*services){
				"tiering continues": (*services).continueTiering,
				"cluster restores":  (*services).restoreCluster,
				"topics restore":    (*services).restoreTopics,
				"backups continue":  (*services).continueBackups,
				"schemas evolve":    (*services).continueRegistry,
				"lost IDs skip":     (*services).loseSchemasTwice,
				"old IDs reserved":  (*services).deleteRegistry,
				"mirror continues":  (*services).continueMirror,
				"mirror fails over": (*services).failOver,
			} {
				t.Run(name, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { test(loadServices(t, dir, files)) })
				})
			}
		})
	}
}

// services is an unpacked fixture, in fake time.
type services struct {
	t                *testing.T
	dir              string
	store            objectstore.Store
	atPoint, atClose []string // views
}

const fakeStoreURL = "file:///store"

// loadServices advances the time to that of the recording, so that nothing has expired.
func loadServices(t *testing.T, dir string, files serviceFiles) *services {
	saw := loadView(t, files.view)
	time.Sleep(time.Until(saw.at) + time.Minute)
	s := &services{t: t, dir: dir, store: storetest.NewMem(), atPoint: loadView(t, files.pointView).lines, atClose: saw.lines}
	for _, key := range listFiles(t, filepath.Join(dir, storeDir)) {
		must(t, objectstore.PutBytes(t.Context(), s.store, key, readFile(t, dir, storeDir, key)))
	}
	return s
}

// fakeNode is a cluster of one node of this version.
type fakeNode struct {
	*testcluster.Cluster
	t *testing.T
}

func newFakeNode(t *testing.T, o testcluster.Options) fakeNode {
	o.Nodes, o.Rand = 1, rand.New(rand.NewPCG(1, 1))
	n := fakeNode{testcluster.New(t, o), t}
	t.Cleanup(n.Close)
	return n
}

func (n fakeNode) start() {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	n.Start()
	must(n.t, n.AwaitReady(ctx))
}

// connect returns a client that is closed with the test at the latest.
func (n fakeNode) connect(opts ...kgo.Opt) *kgo.Client {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) { // the node may advertise another address
		return n.Net.Host("client").DialContext(ctx, network, n.Nodes[0].Addr())
	}
	k := n.Client("client", append(opts, kgo.Dialer(dial), kgo.WithDecompressor(decompressor{}))...)
	n.t.Cleanup(k.Close)
	return k
}

func (n fakeNode) registry() *sr.Client {
	return registryClient(n.t, n.Nodes[0].RegistryURL(), sr.HTTPClient(n.HTTPClient("client")))
}

func (n fakeNode) view() []string {
	n.t.Helper()
	return append(awaitView(n.t, n.connect), viewSchemas(n.t, n.registry())...)
}

func serviceProperties() map[string]string {
	return history.WithTierProperties(map[string]string{"registry.listeners": testcluster.RegistryListener}, fakeStoreURL)
}

// open starts this version on the cluster's directory, and checks that clients see what they saw before. The source
// of the mirror is down.
func (s *services) open() fakeNode {
	s.t.Helper()
	n := s.load()
	n.start()
	compare(s.t, "the opened fixture", s.atClose, n.view())
	return n
}

// load returns a stopped node with the cluster's directory.
func (s *services) load() fakeNode {
	s.t.Helper()
	// A node with another address would count as a copy of the cluster, which must not write to the store.
	properties := serviceProperties()
	maps.Copy(properties, map[string]string{
		"kafka.port": "", "bind.addr": "", "advertised.addr": "", "listeners": "PLAINTEXT://:9092",
		"advertised.listeners": "PLAINTEXT://" + string(readFile(s.t, s.dir, addressFile)),
	})
	delete(properties, "registry.listeners")
	n := newFakeNode(s.t, testcluster.Options{Properties: properties, Store: s.store})
	n.Nodes[0].Properties = map[string]string{"registry.listeners": testcluster.RegistryListener} // so that a case can remove it
	must(s.t, n.Nodes[0].Load(filepath.Join(s.dir, clusterDir, "node-1")))
	n.Nodes[0].WriteFile("/etc/chronik/mirrors/"+mirrored+".properties", []byte("bootstrap.servers=source1:9092"))
	return n
}

// restore starts an empty node from the newest point in the store.
func (s *services) restore() fakeNode {
	s.t.Helper()
	properties := serviceProperties()
	properties["restore.from"] = fakeStoreURL
	n := newFakeNode(s.t, testcluster.Options{Properties: properties, Store: s.store, Source: s.store})
	n.start()
	return n
}

func (s *services) continueTiering() {
	t := s.t
	segments, err := filepath.Glob(filepath.Join(s.dir, clusterDir, "node-1", tiered+"-0", "*.log"))
	if err != nil || len(segments) != 1 || len(readFile(t, segments[0])) > 0 {
		t.Fatalf("the fixture must have one empty local segment, but has %v; error %v", segments, err)
	}
	n := s.open()
	produce(t, n.connect, tiered, byThisVersion)
	awaitEviction(t, n.connect, tiered)
	time.Sleep(time.Minute) // many sweeps, which must keep the earlier objects
	n.Kill()
	n.start()
	wantAppended(t, s.atClose, n.view(), tiered, byThisVersion)
}

const byThisVersion = "written by this version"

func (s *services) restoreCluster() {
	n := s.restore()
	compare(s.t, "the restored cluster", s.atPoint, n.view())
	evolveSchemas(s.t, n.registry())
	for _, topic := range []string{local, tiered} {
		produce(s.t, n.connect, topic, byThisVersion)
		wantAppended(s.t, s.atPoint, n.view(), topic, byThisVersion)
	}
}

func (s *services) restoreTopics() {
	t, n := s.t, s.open()
	for _, topic := range []string{local, tiered} {
		restored := "restored." + topic
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		_, err := restores.Start(ctx, n.connect(), &adminv1.RestoreTopicRequest{Topic: topic, NewName: restored})
		cancel()
		must(t, err)
		endOffsets(t, n.connect(), restored)
		compare(t, restored, recordsOf(t, s.atPoint, topic), recordsOf(t, n.view(), restored))
	}
}

// continueBackups restores a new point, which shares objects with the earlier one.
func (s *services) continueBackups() {
	t, n := s.t, s.open()
	produce(t, n.connect, local, byThisVersion)
	produce(t, n.connect, tiered, byThisVersion)
	want := n.view()
	createPoint(t, n.connect)
	n.Kill()
	compare(t, "the restored cluster", want, s.restore().view())
}

// createPoint returns a complete restore point that has everything that was committed before the call. On a busy
// machine, a broker can miss the hold of a point, which is then partial.
func createPoint(t *testing.T, connect clients) *backups.Point {
	var point *backups.Created
	t.Helper()
	k := connect()
	defer k.Close()
	wait.For(t, "a complete restore point", func() (err error) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		point, err = backups.Create(ctx, k, func(*adminv1.BackupStatusResponse) {})
		if err == nil && point.Partial {
			return fmt.Errorf("point %d is partial", point.ID)
		}
		return err
	})
	return &point.Point
}

func (s *services) continueRegistry() {
	n := s.open()
	evolveSchemas(s.t, n.registry())
	compare(s.t, "after new versions", s.atClose, n.view())
}

func (s *services) continueMirror() {
	t, n := s.t, s.open()
	source := newFakeNode(t, testcluster.Options{Prefix: "source", Beside: n.Cluster})
	must(t, source.Nodes[0].Load(filepath.Join(s.dir, sourceDir, "node-1")))
	source.start()
	awaitCopy(t, source.connect, n.connect)
	wantAppended(t, s.atClose, n.view(), mirrored, notCopied)

	produce(t, source.connect, mirrored, byThisVersion)
	awaitCopy(t, source.connect, n.connect)
	compare(t, "the mirror", recordsOf(t, awaitView(t, source.connect), mirrored), recordsOf(t, n.view(), mirrored))
}

func (s *services) failOver() {
	t, n := s.t, s.open()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	k := n.connect()
	err := k.ProduceSync(ctx, &kgo.Record{Topic: mirrored}).FirstErr()
	if !errors.Is(err, kerr.PolicyViolation) {
		t.Fatalf("a write before the failover: got %v, want %v", err, kerr.PolicyViolation)
	}
	must(t, mirrors.Change(ctx, k, mirrored, clusterv1.ChangeMirror_ACTION_FAILOVER))
	wait.For(t, "the failover", func() error {
		described, err := mirrors.Describe(ctx, k, mirrored)
		if err != nil {
			return err
		}
		if topics := mirrors.Of(described).Topics; len(topics) != 1 || topics[0].State != mirrors.FailedOver {
			return fmt.Errorf("the mirror has %+v", topics)
		}
		return nil
	})
	produce(t, n.connect, mirrored, byThisVersion)
	wantAppended(t, s.atClose, n.view(), mirrored, byThisVersion)
}
