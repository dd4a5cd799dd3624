package tier_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/ops"
	"github.com/chronik-stream/chronik/internal/ops/health"
	"github.com/chronik-stream/chronik/internal/ops/topicops"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

const (
	topic         = "orders"
	sweepInterval = 4 * time.Second
	// threeSweeps is the fake time in which a sweeper deletes whatever it is going to delete.
	threeSweeps = 3*sweepInterval + time.Second
)

// site is a cluster with one tiered partition. The copies of a cluster share its store.
type site struct {
	t     *testing.T
	ctx   context.Context
	c     *testcluster.Cluster
	raw   objectstore.Store // without the faults
	store *storetest.Faults
	nodes []*testcluster.Node
	k     *kgo.Client
	want  []string // the values, by offset
}

func withSite(t *testing.T, nodes int, test func(s *site)) {
	if testing.Short() {
		t.Skip("runs whole clusters")
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		s := &site{t: t, ctx: ctx, raw: storetest.NewMem()}
		s.store = storetest.NewFaults(s.raw)
		defer s.store.Heal()
		s.c = testcluster.New(t, testcluster.Options{Nodes: nodes, Store: s.store, Rand: rand.New(rand.NewPCG(1, 1)), Properties: map[string]string{
			"remote.storage.url": "file:///store", "remote.log.manager.task.interval.ms": "200", "log.retention.check.interval.ms": "200",
			"remote.storage.sweep.interval.ms": fmt.Sprint(sweepInterval.Milliseconds()), "transaction.state.log.num.partitions": "1",
		}})
		defer s.c.Close()
		s.nodes = s.c.Nodes
		s.start()
		_, err := s.admin().CreateTopic(ctx, 1, int16(nodes), map[string]*string{
			"remote.storage.enable": new("true"), "segment.ms": new("100"), "local.retention.ms": new("1"),
		}, topic)
		s.must(err)
		test(s)
	})
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) await(what string, condition func() bool) {
	s.t.Helper()
	wait.For(s.t, what, func() error {
		if !condition() {
			return errors.New("not yet")
		}
		return nil
	})
}

func (s *site) client(opts ...kgo.Opt) *kgo.Client {
	var seeds []string
	for _, n := range s.nodes {
		seeds = append(seeds, n.Addr())
	}
	k := s.c.Client("client", append(opts, kgo.SeedBrokers(seeds...), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	s.t.Cleanup(k.Close)
	return k
}

func (s *site) admin() *kadm.Client { return kadm.NewClient(s.k) }

func (s *site) start() {
	for _, n := range s.nodes {
		n.Start()
	}
	for _, n := range s.nodes {
		s.await("a ready node", n.Ready)
	}
	s.k = s.client()
}

func (s *site) stop() {
	s.k.Close()
	for _, n := range s.nodes {
		s.must(n.Stop())
	}
}

// clone returns a stopped copy on other hosts.
func (s *site) clone() *site {
	clone := *s
	clone.nodes, clone.want = s.c.Clone("copy-"), slices.Clone(s.want)
	return &clone
}

// image returns the newest metadata of any node.
func (s *site) image() *metadata.Image {
	img := metadata.Empty()
	for _, n := range s.nodes {
		if n.Ready() && n.Node().Image().Index() > img.Index() {
			img = n.Node().Image()
		}
	}
	return img
}

func (s *site) partition() *metadata.Partition { return s.image().TopicByName(topic).Partitions[0] }
func (s *site) pointer() metadata.TierPointer  { return s.partition().Tier() }

func (s *site) configure(pairs ...string) {
	s.t.Helper()
	var changes []kadm.AlterConfig
	for pair := range slices.Chunk(pairs, 2) {
		changes = append(changes, kadm.AlterConfig{Name: pair[0], Value: &pair[1]})
	}
	results, err := s.admin().AlterTopicConfigs(s.ctx, changes, topic)
	s.must(err)
	s.must(results[0].Err)
}

// produce writes segments of one record each, all of the same size.
func (s *site) produce(segments int) {
	s.t.Helper()
	for range segments {
		r := kgo.StringRecord(fmt.Sprintf("%20s %20d", s.nodes[0].Name, time.Now().UnixNano()))
		if s.must(s.k.ProduceSync(s.ctx, r).FirstErr()); r.Offset != int64(len(s.want)) {
			s.t.Fatalf("produced at offset %d, want %d", r.Offset, len(s.want))
		}
		s.want = append(s.want, string(r.Value))
		time.Sleep(150 * time.Millisecond) // passes segment.ms
	}
}

func (s *site) usage() topicops.TierUsage {
	detail, _ := ops.DescribeTopic(s.ctx, s.k, topic)
	usage, _ := topicops.Tier(s.ctx, s.k, detail)
	return usage[0]
}

// offload produces, and waits until only the store has the records.
func (s *site) offload(segments int) {
	s.t.Helper()
	s.produce(segments)
	s.await("the upload", func() bool { return s.pointer().End == int64(len(s.want)) })
	s.await("local retention", func() bool { return s.usage().LocalStart == int64(len(s.want)) })
}

func (s *site) truncate(offset int64) {
	s.t.Helper()
	results, err := s.admin().DeleteRecords(s.ctx, kadm.Offsets{topic: {0: {Topic: topic, At: offset}}})
	s.must(cmp.Or(err, results.Error()))
}

// verify checks that the log starts at an offset, and has all records from there.
func (s *site) verify(start int) {
	s.t.Helper()
	k := s.client(kgo.ConsumeTopics(topic))
	defer k.Close()
	ctx, cancel := context.WithTimeout(s.ctx, 30*time.Second)
	defer cancel()
	for next := start; next < len(s.want); {
		fetches := k.PollFetches(ctx)
		s.must(fetches.Err())
		for r := range fetches.RecordsAll() {
			if r.Offset != int64(next) || string(r.Value) != s.want[next] {
				s.t.Fatalf("read %q at offset %d, want %q at %d", r.Value, r.Offset, s.want[next], next)
			}
			next++
		}
	}
}

// keys returns the cluster's keys that contain a text, sorted.
func (s *site) keys(containing string) (keys []string) {
	for info, err := range s.raw.List(s.ctx, manifest.ClusterPrefix(s.image().ClusterID())) {
		if s.must(err); strings.Contains(info.Key, containing) {
			keys = append(keys, info.Key)
		}
	}
	slices.Sort(keys)
	return keys
}

func (s *site) awaitObjects(data, roots int) {
	s.t.Helper()
	wait.For(s.t, fmt.Sprintf("%d data objects and %d roots", data, roots), func() error {
		if d, r := len(s.keys(".data")), len(s.keys(".manifest")); d != data || r != roots {
			time.Sleep(time.Second)
			return fmt.Errorf("found %d and %d", d, r)
		}
		return nil
	})
}

// awaitStatus waits until "cluster status" does or does not mention a text.
func (s *site) awaitStatus(text string, mentioned bool) {
	s.t.Helper()
	wait.For(s.t, "cluster status", func() error {
		time.Sleep(time.Second)
		status, err := health.CheckOver(s.ctx, s.c.Net.Host("client"), s.k, s.k.SeedBrokers(), time.Second)
		if err == nil && strings.Contains(fmt.Sprint(status.Problems, status.Warnings), text) != mentioned {
			return fmt.Errorf("problems %q, warnings %q", status.Problems, status.Warnings)
		}
		return err
	})
}

func (s *site) adopt(prefer string) {
	s.t.Helper()
	adopted, err := health.AdoptStore(s.ctx, s.k, health.Adoption{Prefer: prefer})
	if s.must(err); !adopted {
		s.t.Fatal("the adoption has changed nothing")
	}
}

// backup returns a function that reverts the stopped cluster to its present state.
func (s *site) backup() (revert func()) {
	var reverts []func()
	for _, n := range s.nodes {
		reverts = append(reverts, n.Backup())
	}
	want := slices.Clone(s.want)
	return func() {
		for _, revert := range reverts {
			revert()
		}
		s.want = want
	}
}

// keepsObjects checks that the objects of partitions are unchanged after several sweeps.
func (s *site) keepsObjects(before []string) {
	s.t.Helper()
	time.Sleep(threeSweeps)
	if after := s.keys("."); !slices.Equal(after, before) {
		s.t.Fatalf("the keys changed from %q to %q", before, after)
	}
}
