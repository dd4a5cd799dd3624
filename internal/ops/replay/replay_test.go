package replay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/ops"
	"github.com/chronik-stream/chronik/internal/ops/messages"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// fixture is a node with the topics dlq and jobs, of two partitions each. jobs accepts only small batches.
type fixture struct {
	*testcluster.Cluster
	t     *testing.T
	kafka *kgo.Client
}

func withCluster(t *testing.T, test func(*testing.T, fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := fixture{t: t, Cluster: testcluster.New(t, testcluster.Options{Nodes: 1})}
		defer f.Close()
		f.Start()
		f.check(f.AwaitReady(t.Context()))
		f.kafka = f.Client("client", kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
		defer f.kafka.Close()
		must(kadm.NewClient(f.kafka).CreateTopic(t.Context(), 2, 1, nil, "dlq"))
		must(kadm.NewClient(f.kafka).CreateTopic(t.Context(), 2, 1, map[string]*string{"max.message.bytes": new("10000")}, "jobs"))
		test(t, f)
	})
}

func (f fixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f fixture) produce(client *kgo.Client, partition int32, values ...string) {
	var records []*kgo.Record
	for _, v := range values {
		records = append(records, &kgo.Record{Topic: "dlq", Partition: partition, Key: []byte("k"), Value: []byte(v)})
	}
	f.check(client.ProduceSync(f.t.Context(), records...).FirstErr())
}

func (f fixture) plan(from, to string) (Replay, Progress) {
	reader := must(messages.NewReader(f.t.Context(), f.kafka, from, false))
	ranges, _, err := reader.Ranges(f.t.Context(), nil, ops.OffsetSpec{Kind: ops.AtStart}, ops.OffsetSpec{Kind: ops.AtEnd})
	f.check(err)
	route := must(NewRoute(f.t.Context(), f.kafka, from, to, ""))
	return Replay{Query: messages.Query{Reader: reader}, Route: route, Timeout: 10 * time.Second}, Progress{Rest: ranges}
}

// content returns the partition, value and outcome of each record.
func (f fixture) content(topic string) (lines []string) {
	r, all := f.plan(topic, topic)
	for _, span := range all.Rest {
		f.check(r.Reader.Read(f.t.Context(), span, func(r messages.Record) error {
			lines = append(lines, fmt.Sprintf("%d:%s%s", r.Partition, r.Value, r.Outcome))
			return nil
		}))
	}
	return lines
}

func (f fixture) expect(topic, want string) {
	f.t.Helper()
	if got := strings.Join(f.content(topic), " "); got != want {
		f.t.Errorf("%s has %.200s, want %s", topic, got, want)
	}
}

func TestInterruptedReplaysResumeExactly(t *testing.T) {
	withCluster(t, func(t *testing.T, f fixture) {
		var values []string
		for i := range 2*chunkRecords + 1 { // the last chunk ends with the partition
			values = append(values, fmt.Sprint(i))
		}
		f.produce(f.kafka, 0, values...)
		f.produce(f.kafka, 1, values...)
		r, p := f.plan("dlq", "jobs")
		if counted := must(r.Count(t.Context(), p.Rest)); counted.Copied != int64(2*len(values)) {
			t.Errorf("counted %d records", counted.Copied)
		}
		runs := 0
		for err := context.Canceled; err != nil; runs++ {
			ctx, cancel := context.WithCancel(t.Context())
			r.Report = func(now Progress) {
				if now.Copied > p.Copied+1 {
					cancel()
				}
			}
			p, err = r.Run(ctx, f.kafka, p)
			cancel()
			if n := len(f.content("jobs")); err != nil && !errors.Is(err, context.Canceled) || p.Copied != int64(n) || p.InDoubt != 0 {
				t.Fatalf("%d records were written, but the replay reports %+v, %v", n, p, err)
			}
		}
		if runs < 4 || !slices.Equal(f.content("jobs"), f.content("dlq")) {
			t.Errorf("the topics differ, or %d runs are too few", runs)
		}
	})
}

func TestNoRecordOvertakesARejectedOne(t *testing.T) {
	withCluster(t, func(t *testing.T, f fixture) {
		f.produce(f.kafka, 0, "a", "b", "c", strings.Repeat("x", 20000), "d", "e")
		r, p := f.plan("dlq", "jobs")
		p, err := r.Run(t.Context(), f.kafka, p)
		if !errors.Is(err, kerr.MessageTooLarge) || p.Copied != 3 || p.InDoubt != 0 || p.Rest[0].Start != 3 {
			t.Errorf("got %+v, %v", p, err)
		}
		f.expect("jobs", "0:a 0:b 0:c")
	})
}

func TestUnacknowledgedRecordsAreInDoubt(t *testing.T) {
	withCluster(t, func(t *testing.T, f fixture) {
		f.produce(f.kafka, 0, "a", "b", "c")
		r, p := f.plan("dlq", "jobs")
		r.Report = func(Progress) { f.Net.Between("client", f.Nodes[0].Name, vnet.Cut) }
		if p, err := r.Run(t.Context(), f.kafka, p); err == nil || p.Copied != 1 || p.InDoubt != 2 || p.Rest[0].Start != 1 {
			t.Errorf("got %+v, %v", p, err)
		}
	})
}

func TestAReplayOutlastsACrashOfTheLeader(t *testing.T) {
	withCluster(t, func(t *testing.T, f fixture) {
		f.produce(f.kafka, 0, "a", "b", "c")
		f.produce(f.kafka, 1, "d")
		r, p := f.plan("dlq", "jobs")
		r.Report = func(now Progress) {
			if len(now.Rest) > 0 {
				f.Nodes[0].Kill()
				f.Nodes[0].Start()
			}
		}
		must(r.Run(t.Context(), f.kafka, p))
		f.expect("jobs", "0:a 0:b 0:c 1:d")
	})
}

func TestOnlyCommittedRecordsAreReplayed(t *testing.T) {
	withCluster(t, func(t *testing.T, f fixture) {
		writer := f.Client("writer", kgo.TransactionalID("writer"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		defer writer.Close()
		for _, value := range []string{"a", "b", "c"} {
			f.check(writer.BeginTransaction())
			if f.produce(writer, 0, value); value != "c" {
				f.produce(writer, 1, value)
				f.check(writer.EndTransaction(t.Context(), value == "a"))
			}
		}
		f.produce(f.kafka, 0, "d")
		const before0, before1 = "0:a 0:baborted 0:cpending 0:d", " 1:a 1:baborted"
		f.expect("dlq", before0+before1)
		r, p := f.plan("dlq", "dlq")
		if p = must(r.Run(t.Context(), f.kafka, p)); p.Uncommitted != 3 {
			t.Errorf("got %+v", p)
		}
		f.expect("dlq", before0+" 0:a 0:d"+before1+" 1:a")
	})
}

func TestARecreatedTopicIsNotReplayed(t *testing.T) {
	withCluster(t, func(t *testing.T, f fixture) {
		f.produce(f.kafka, 0, "old")
		r, p := f.plan("dlq", "jobs")
		must(kadm.NewClient(f.kafka).DeleteTopic(t.Context(), "dlq"))
		must(kadm.NewClient(f.kafka).CreateTopic(t.Context(), 2, 1, nil, "dlq"))
		if _, err := r.Run(t.Context(), f.kafka, p); err == nil || !strings.Contains(err.Error(), "created again") {
			t.Errorf("got %v", err)
		}
	})
}

func TestRecordsDeletedAfterTheCountAreReported(t *testing.T) {
	withCluster(t, func(t *testing.T, f fixture) {
		f.produce(f.kafka, 0, "a", "b", "c")
		f.produce(f.kafka, 1, "d")
		r, p := f.plan("dlq", "jobs")
		f.produce(f.kafka, 1, "late")
		before := kadm.OffsetsList{{Topic: "dlq", Partition: 0, At: 2}, {Topic: "dlq", Partition: 1, At: 2}}
		f.check(must(kadm.NewClient(f.kafka).DeleteRecords(t.Context(), before.Offsets())).Error())
		if p = must(r.Run(t.Context(), f.kafka, p)); p.Deleted != 3 || len(p.Notes()) != 1 {
			t.Errorf("got %+v", p)
		}
		f.expect("jobs", "0:c")
	})
}

func TestRemovingAHeaderKeepsOthersOfItsName(t *testing.T) {
	r := &kgo.Record{Headers: []kgo.RecordHeader{{Key: "hop", Value: []byte("a")}, {Key: "hop", Value: []byte("b")}}}
	copied := must(Route{partitions: 1}.Copy(r, Edit{RemoveIndexes: []int{0}}))
	if got := fmt.Sprintf("%s", copied.Headers); got != "[{hop b}]" {
		t.Errorf("got %s", got)
	}
}

func TestRoutes(t *testing.T) {
	origin := func(prefix, topic, partition string) []kgo.RecordHeader {
		return []kgo.RecordHeader{{Key: prefix + "topic", Value: []byte(topic)}, {Key: prefix + "partition", Value: []byte(partition)}}
	}
	const rejected = -1
	for name, c := range map[string]struct {
		record kgo.Record
		keep   bool
		want   int32
	}{
		"same number":        {kgo.Record{Partition: 3, Key: []byte("foobar")}, true, 3},
		"missing partition":  {kgo.Record{Partition: 13}, true, rejected},
		"murmur2":            {kgo.Record{Partition: 3, Key: []byte("foobar")}, false, (-790332482 & 0x7fffffff) % 10},
		"no key":             {kgo.Record{Partition: 13}, false, 3},
		"share group":        {kgo.Record{Headers: origin("__dlq.errors.", "jobs", "7")}, true, 7},
		"Connect":            {kgo.Record{Headers: origin("__connect.errors.", "jobs", "7")}, false, 7},
		"Spring":             {kgo.Record{Headers: origin("kafka_dlt-original-", "jobs", "\x00\x00\x00\x07")}, false, 7},
		"from another topic": {kgo.Record{Headers: origin("__dlq.errors.", "mail", "7")}, true, 0},
	} {
		got := int32(rejected)
		if copied, err := (Route{To: "jobs", partitions: 10, toOrigin: true, keep: c.keep}).Copy(&c.record, Edit{}); err == nil {
			got = copied.Partition
		}
		if got != c.want {
			t.Errorf("%s: partition %d, want %d", name, got, c.want)
		}
	}
}
