package objectstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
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
	*testcluster.Fixture
	raw   objectstore.Store // without the faults
	store *storetest.Faults
	want  []string // the values, by offset
}

// withSite runs a test that is skipped with -short.
func withSite(t *testing.T, nodes int, test func(s *site)) {
	testcluster.RunLong(t, func(t *testing.T) { test(startSite(t, nodes)) })
}

func startSite(t *testing.T, nodes int) *site {
	s := &site{raw: storetest.NewMem()}
	s.store = storetest.NewFaults(s.raw)
	s.Fixture = testcluster.StartFixture(t, testcluster.Options{
		Nodes: nodes, Store: s.store,
		Properties: map[string]string{
			"remote.storage.url": "file:///store", "remote.log.manager.task.interval.ms": "200", "log.retention.check.interval.ms": "200",
			"remote.storage.sweep.interval.ms": fmt.Sprint(sweepInterval.Milliseconds()), "transaction.state.log.num.partitions": "1",
		},
		ClientOptions: []kgo.Opt{kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression())},
	})
	t.Cleanup(s.store.Heal)
	s.CreateTopic(topic, 1, int16(nodes), "remote.storage.enable=true", "segment.ms=100", "local.retention.ms=1")
	return s
}

// start starts a stopped site, with new clients.
func (s *site) start() {
	s.Kafka = nil
	s.StartAll()
}

func (s *site) stop() {
	s.Kafka.Close()
	for _, n := range s.Nodes {
		s.Must(n.Stop())
	}
}

// clone returns a stopped copy on other hosts.
func (s *site) clone() *site {
	clone := *s
	clone.Fixture, clone.want = s.Copy("copy-"), slices.Clone(s.want)
	return &clone
}

func (s *site) partition() *metadata.Partition { return s.Image().TopicByName(topic).Partitions[0] }
func (s *site) pointer() metadata.TierPointer  { return s.partition().Tier() }

func (s *site) configure(pairs ...string) {
	s.T.Helper()
	var changes []kadm.AlterConfig
	for pair := range slices.Chunk(pairs, 2) {
		changes = append(changes, kadm.AlterConfig{Name: pair[0], Value: &pair[1]})
	}
	results, err := s.Admin.AlterTopicConfigs(s.Ctx, changes, topic)
	s.Must(err)
	s.Must(results[0].Err)
}

// produce writes segments of one record each, all of the same size.
func (s *site) produce(segments int) {
	s.T.Helper()
	for range segments {
		r := kgo.StringRecord(fmt.Sprintf("%20s %20d", s.Nodes[0].Name, time.Now().UnixNano()))
		if s.Must(s.Kafka.ProduceSync(s.Ctx, r).FirstErr()); r.Offset != int64(len(s.want)) {
			s.T.Fatalf("produced at offset %d, want %d", r.Offset, len(s.want))
		}
		s.want = append(s.want, string(r.Value))
		time.Sleep(150 * time.Millisecond) // passes segment.ms
	}
}

func (s *site) usage() client.TierUsage {
	detail, _ := client.DescribeTopic(s.Ctx, s.Kafka, topic)
	usage, _ := client.DescribeTier(s.Ctx, s.Kafka, detail)
	return usage[0]
}

// offload produces, and waits until only the store has the records.
func (s *site) offload(segments int) {
	s.T.Helper()
	s.produce(segments)
	s.Await("the upload", func() bool { return s.pointer().End == int64(len(s.want)) })
	s.Await("local retention", func() bool { return s.usage().LocalStart == int64(len(s.want)) })
}

func (s *site) truncate(offset int64) {
	s.T.Helper()
	results, err := s.Admin.DeleteRecords(s.Ctx, kadm.Offsets{topic: {0: {Topic: topic, At: offset}}})
	s.Must(cmp.Or(err, results.Error()))
}

// verify checks that the log starts at an offset, and has all records from there.
func (s *site) verify(start int) {
	s.T.Helper()
	k := s.NewClient(kgo.ConsumeTopics(topic))
	defer k.Close()
	ctx, cancel := context.WithTimeout(s.Ctx, 30*time.Second)
	defer cancel()
	for next := start; next < len(s.want); {
		fetches := k.PollFetches(ctx)
		s.Must(fetches.Err())
		for r := range fetches.RecordsAll() {
			if r.Offset != int64(next) || string(r.Value) != s.want[next] {
				s.T.Fatalf("read %q at offset %d, want %q at %d", r.Value, r.Offset, s.want[next], next)
			}
			next++
		}
	}
}

// keys returns the cluster's keys that contain a text, sorted.
func (s *site) keys(containing string) (keys []string) {
	for info, err := range s.raw.List(s.Ctx, manifest.ClusterPrefix(s.Image().ClusterID())) {
		if s.Must(err); strings.Contains(info.Key, containing) {
			keys = append(keys, info.Key)
		}
	}
	slices.Sort(keys)
	return keys
}

func (s *site) awaitObjects(data, roots int) {
	s.T.Helper()
	wait.For(s.T, fmt.Sprintf("%d data objects and %d roots", data, roots), func() error {
		if d, r := len(s.keys(".data")), len(s.keys(".manifest")); d != data || r != roots {
			time.Sleep(time.Second)
			return fmt.Errorf("found %d and %d", d, r)
		}
		return nil
	})
}

// awaitStatus waits until "cluster status" does or does not mention a text.
func (s *site) awaitStatus(text string, mentioned bool) {
	s.T.Helper()
	wait.For(s.T, "cluster status", func() error {
		time.Sleep(time.Second)
		status, err := health.CheckOver(s.Ctx, s.Net.Host("client"), s.Kafka, s.Kafka.SeedBrokers(), time.Second)
		if err == nil && strings.Contains(fmt.Sprint(status.Problems, status.Warnings), text) != mentioned {
			return fmt.Errorf("problems %q, warnings %q", status.Problems, status.Warnings)
		}
		return err
	})
}

func (s *site) adopt(prefer string) {
	s.T.Helper()
	adopted, err := health.AdoptStore(s.Ctx, s.Kafka, health.Adoption{Prefer: prefer})
	if s.Must(err); !adopted {
		s.T.Fatal("the adoption has changed nothing")
	}
}

// backup returns a function that reverts the stopped cluster to its present state.
func (s *site) backup() (revert func()) {
	var reverts []func()
	for _, n := range s.Nodes {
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
	s.T.Helper()
	time.Sleep(threeSweeps)
	if after := s.keys("."); !slices.Equal(after, before) {
		s.T.Fatalf("the keys changed from %q to %q", before, after)
	}
}
