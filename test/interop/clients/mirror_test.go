package clients

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// TestMoveFromKafka does what docs/migration/mirrormaker.md says, with a real Kafka and three nodes: MirrorMaker copies topics and the place of a
// group, whose consumer goes on here; then the producer does. Another topic goes the way back.
func TestMoveFromKafka(t *testing.T) {
	t.Parallel()
	settings, _ := steps(t, "migration/mirrormaker.md", "Migrate with MirrorMaker")
	if len(settings) != 2 {
		t.Fatalf("%d examples of settings, want mm2.properties and what it has for the way back", len(settings))
	}
	cl := proctest.Run(t, proctest.Config{Nodes: 3})
	ctx := patient(t)
	source := newKafka(t)
	source.start(t)
	fill := strings.NewReplacer("kafka-1.example.com:9092", source.bootstrap[0], "node-1.example.com:9092", cl.Bootstrap()[0], " = 5\n", " = 1\n", " = 5000\n", " = 1000\n")

	orders := map[string]*string{"retention.ms": kadm.StringPtr("86400000"), "max.message.bytes": kadm.StringPtr("2000000")}
	createTopic(ctx, t, source.bootstrap, "orders", orders)
	writeVaried(ctx, t, source.bootstrap, "orders", 0, 500)
	customers := map[string]*string{"cleanup.policy": kadm.StringPtr("compact")}
	createTopic(ctx, t, source.bootstrap, "customers", customers)
	writeVaried(ctx, t, source.bootstrap, "customers", 0, 100)
	abort(ctx, t, source.bootstrap, "customers")
	writeVaried(ctx, t, source.bootstrap, "customers", 100, 100)
	var s seen
	reader, err := (&franz{bootstrap: source.bootstrap}).join(ctx, "billing", "orders", s.add)
	if err != nil {
		t.Fatal(err)
	}
	s.wait(ctx, t, 500)
	if err := reader.leave(); err != nil {
		t.Fatal(err)
	}

	commit(ctx, t, source.bootstrap, "audit", "orders", 100) // a group that has more to read

	ctx = patient(t)
	mirror := startMirror(t, fill.Replace(settings[0]))
	awaitCopy(ctx, t, source.bootstrap, cl.Bootstrap(), "orders", orders)
	awaitCopy(ctx, t, source.bootstrap, cl.Bootstrap(), "customers", customers)
	checkCommitted(ctx, t, cl, "billing", "orders", 500)
	awaitBehind(ctx, t, cl.Bootstrap(), "audit", "orders", 100)

	// The consumers move, then the producers: every order is read once.
	ctx = patient(t)
	writeVaried(ctx, t, source.bootstrap, "orders", 500, 100)
	reader, err = (&franz{bootstrap: cl.Bootstrap()}).join(ctx, "billing", "orders", s.add)
	if err != nil {
		t.Fatal(err)
	}
	s.wait(ctx, t, 600)
	awaitCopy(ctx, t, source.bootstrap, cl.Bootstrap(), "orders", orders)
	mirror.Kill9()
	writeVaried(ctx, t, cl.Bootstrap(), "orders", 600, 100)
	s.wait(ctx, t, 700)
	if err := reader.leave(); err != nil {
		t.Fatal(err)
	}
	if s.count() != 700 {
		t.Errorf("the group was given %d records, want each of 700 once", s.count())
	}
	if topics := topicNames(ctx, t, source.bootstrap); !slices.Equal(topics, []string{"customers", "orders"}) {
		t.Errorf("Kafka has the topics %v, want its own alone", topics)
	}

	ctx = patient(t)
	clicks := map[string]*string{"retention.ms": kadm.StringPtr("86400000"), "write.caching": kadm.StringPtr("true")}
	createTopic(ctx, t, cl.Bootstrap(), "clicks", clicks)
	writeVaried(ctx, t, cl.Bootstrap(), "clicks", 0, 100)
	abort(ctx, t, cl.Bootstrap(), "clicks")
	writeVaried(ctx, t, cl.Bootstrap(), "clicks", 100, 100)
	back := strings.Replace(fill.Replace(settings[0]), "kafka->chronik.enabled = true\n", settings[1], 1)
	back += "topics = orders\n" // left from the migration to Chronik
	for _, topic := range []string{"config.storage", "offset.storage", "status.storage", "offset-syncs.topic", "checkpoints.topic", "heartbeats.topic"} {
		back += topic + ".replication.factor = 1\n" // this Kafka is a single node
	}
	startMirror(t, back)
	delete(clicks, "write.caching")
	awaitCopy(ctx, t, cl.Bootstrap(), source.bootstrap, "clicks", clicks)
}

func startMirror(t *testing.T, settings string) *proctest.Process {
	t.Helper()
	for _, cluster := range []string{"", "kafka.", "chronik."} {
		settings += cluster + "plugin.discovery = service_load\n" // starts sooner: it does not look through all classes
	}
	file := filepath.Join(t.TempDir(), "mm2.properties")
	if err := os.WriteFile(file, []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	return startProgram(t, kafka.MirrorMaker, "org.apache.kafka.connect.mirror.MirrorMaker", file)
}

// writeVaried writes records that differ in their keys, times and headers, and in whether they have a value, into two partitions.
func writeVaried(ctx context.Context, t *testing.T, bootstrap []string, topic string, from, n int) {
	t.Helper()
	k, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if err := k.ProduceSync(ctx, varied(topic, from, n)...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func varied(topic string, from, n int) (rs []*kgo.Record) {
	for i := from; i < from+n; i++ {
		r := &kgo.Record{Topic: topic, Partition: int32(i % 2), Key: fmt.Appendf(nil, "key-%d", i), Timestamp: time.Now().Add(time.Duration(i-10000) * time.Second)}
		if i%5 > 0 {
			r.Value = fmt.Appendf(nil, "value-%d", i)
		}
		if i%3 > 0 {
			r.Headers = []kgo.RecordHeader{{Key: "trace", Value: fmt.Append(nil, i)}, {Key: "empty"}}
		}
		rs = append(rs, r)
	}
	return rs
}

// abort writes records in a transaction that is aborted.
func abort(ctx context.Context, t *testing.T, bootstrap []string, topic string) {
	t.Helper()
	k, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID("shop"))
	if err == nil {
		defer k.Close()
		err = k.BeginTransaction()
	}
	if err == nil {
		err = k.ProduceSync(ctx, varied(topic, 1000, 10)...).FirstErr()
	}
	if err == nil {
		err = k.EndTransaction(ctx, kgo.TryAbort)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// awaitCopy waits until a topic has the same records in the same order at both places, and holds that the copy has the settings.
func awaitCopy(ctx context.Context, t *testing.T, from, to []string, topic string, settings map[string]*string) {
	t.Helper()
	want, err := contents(ctx, from, topic)
	if err != nil {
		t.Fatal(err)
	}
	for {
		got, err := contents(ctx, to, topic)
		if err == nil && slices.Equal(want, got) {
			break
		}
		if ctx.Err() != nil {
			t.Fatalf("the copy of %s: %s (%v)", topic, difference(want, got), err)
		}
		time.Sleep(50 * time.Millisecond)
	}
	k, err := kgo.NewClient(kgo.SeedBrokers(to...))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	all, err := kadm.NewClient(k).DescribeTopicConfigs(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, c := range all[0].Configs {
		if want := settings[c.Key]; want != nil {
			found++
			if c.MaybeValue() != *want {
				t.Errorf("the copy of %s has %s=%s, want %s", topic, c.Key, c.MaybeValue(), *want)
			}
		}
	}
	if found != len(settings) {
		t.Errorf("the copy of %s has %d of the settings %v", topic, found, settings)
	}
}

// contents are a topic's records, partition by partition, with all that they have but their offsets.
func contents(ctx context.Context, bootstrap []string, topic string) (all []string, err error) {
	var rs []*kgo.Record
	err = readToEnd(ctx, bootstrap, topic, func(r *kgo.Record) { rs = append(rs, r) })
	slices.SortStableFunc(rs, func(a, b *kgo.Record) int { return cmp.Compare(a.Partition, b.Partition) })
	for _, r := range rs {
		all = append(all, fmt.Sprintf("partition %d: %d %s=%#v %#v", r.Partition, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers))
	}
	return all, err
}

// commit sets the place of a group in both partitions of a topic.
func commit(ctx context.Context, t *testing.T, bootstrap []string, group, topic string, at int64) {
	t.Helper()
	k, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, at, -1)
	offsets.AddOffset(topic, 1, at, -1)
	if err := kadm.NewClient(k).CommitAllOffsets(ctx, group, offsets); err != nil {
		t.Fatal(err)
	}
}

// awaitBehind waits until a group has a place in both partitions of a topic, and holds that it is not beyond the given one.
func awaitBehind(ctx context.Context, t *testing.T, bootstrap []string, group, topic string, at int64) {
	t.Helper()
	k, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	for {
		offsets, err := kadm.NewClient(k).FetchOffsets(ctx, group)
		first, one := offsets.Lookup(topic, 0)
		second, other := offsets.Lookup(topic, 1)
		if one && other {
			if first.At > at || second.At > at {
				t.Errorf("%s goes on at %d and %d, and has read only up to %d", group, first.At, second.At, at)
			}
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("%s has no place in %s: %v", group, topic, err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func topicNames(ctx context.Context, t *testing.T, bootstrap []string) []string {
	t.Helper()
	k, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	topics, err := kadm.NewClient(k).ListTopics(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return topics.Names()
}
