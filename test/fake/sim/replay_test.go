package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/messages"
	"github.com/chronik-stream/chronik/internal/client/replay"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

func orPanic[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// replayNode is a node with the topics dlq and jobs, of two partitions each. jobs accepts only small batches.
type replayNode struct{ *testcluster.Fixture }

func withReplayNode(t *testing.T, test func(*testing.T, replayNode)) {
	testcluster.Run(t, func(t *testing.T) {
		// The records of one call linger, so that they share a batch.
		client := []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(10 * time.Millisecond)}
		f := replayNode{testcluster.StartFixture(t, testcluster.Options{ClientOptions: client})}
		f.CreateTopic("dlq", 2, 1)
		f.CreateTopic("jobs", 2, 1, "max.message.bytes=10000")
		test(t, f)
	})
}

func (f replayNode) produce(client *kgo.Client, partition int32, values ...string) {
	var records []*kgo.Record
	for _, v := range values {
		records = append(records, &kgo.Record{Topic: "dlq", Partition: partition, Key: []byte("k"), Value: []byte(v)})
	}
	f.Must(client.ProduceSync(f.T.Context(), records...).FirstErr())
}

func (f replayNode) plan(from, to string) (replay.Replay, replay.Progress) {
	reader := orPanic(messages.NewReader(f.T.Context(), f.Kafka, from, false))
	ranges, _, err := reader.Ranges(f.T.Context(), nil, client.OffsetSpec{Kind: client.AtStart}, client.OffsetSpec{Kind: client.AtEnd})
	f.Must(err)
	route := orPanic(replay.NewRoute(f.T.Context(), f.Kafka, from, to, ""))
	return replay.Replay{Query: messages.Query{Reader: reader}, Route: route, Timeout: 10 * time.Second}, replay.Progress{Rest: ranges}
}

// content returns the partition, value and outcome of each record.
func (f replayNode) content(topic string) (lines []string) {
	r, all := f.plan(topic, topic)
	for _, span := range all.Rest {
		f.Must(r.Reader.Read(f.T.Context(), span, func(r messages.Record) error {
			lines = append(lines, fmt.Sprintf("%d:%s%s", r.Partition, r.Value, r.Outcome))
			return nil
		}))
	}
	return lines
}

func (f replayNode) expect(topic, want string) {
	f.T.Helper()
	if got := strings.Join(f.content(topic), " "); got != want {
		f.T.Errorf("%s has %.200s, want %s", topic, got, want)
	}
}

func TestInterruptedReplaysResumeExactly(t *testing.T) {
	withReplayNode(t, func(t *testing.T, f replayNode) {
		var values []string
		for i := range 2*replay.ChunkRecords + 1 { // the last chunk ends with the partition
			values = append(values, fmt.Sprint(i))
		}
		f.produce(f.Kafka, 0, values...)
		f.produce(f.Kafka, 1, values...)
		r, p := f.plan("dlq", "jobs")
		if counted := orPanic(r.Count(t.Context(), p.Rest)); counted.Copied != int64(2*len(values)) {
			t.Errorf("counted %d records", counted.Copied)
		}
		runs := 0
		for err := context.Canceled; err != nil; runs++ {
			ctx, cancel := context.WithCancel(t.Context())
			r.Report = func(now replay.Progress) {
				if now.Copied > p.Copied+1 {
					cancel()
				}
			}
			p, err = r.Run(ctx, f.Kafka, p)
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
	withReplayNode(t, func(t *testing.T, f replayNode) {
		f.produce(f.Kafka, 0, "a", "b", "c", strings.Repeat("x", 20000), "d", "e")
		r, p := f.plan("dlq", "jobs")
		p, err := r.Run(t.Context(), f.Kafka, p)
		if !errors.Is(err, kerr.MessageTooLarge) || p.Copied != 3 || p.InDoubt != 0 || p.Rest[0].Start != 3 {
			t.Errorf("got %+v, %v", p, err)
		}
		f.expect("jobs", "0:a 0:b 0:c")
	})
}

func TestUnacknowledgedRecordsAreInDoubt(t *testing.T) {
	withReplayNode(t, func(t *testing.T, f replayNode) {
		f.produce(f.Kafka, 0, "a", "b", "c")
		r, p := f.plan("dlq", "jobs")
		r.Report = func(replay.Progress) { f.Net.Between("client", f.Nodes[0].Name, vnet.Cut) }
		if p, err := r.Run(t.Context(), f.Kafka, p); err == nil || p.Copied != 1 || p.InDoubt != 2 || p.Rest[0].Start != 1 {
			t.Errorf("got %+v, %v", p, err)
		}
	})
}

func TestAReplayOutlastsACrashOfTheLeader(t *testing.T) {
	withReplayNode(t, func(t *testing.T, f replayNode) {
		f.produce(f.Kafka, 0, "a", "b", "c")
		f.produce(f.Kafka, 1, "d")
		r, p := f.plan("dlq", "jobs")
		r.Report = func(now replay.Progress) {
			if len(now.Rest) > 0 {
				f.Nodes[0].Kill()
				f.Nodes[0].Start()
			}
		}
		orPanic(r.Run(t.Context(), f.Kafka, p))
		f.expect("jobs", "0:a 0:b 0:c 1:d")
	})
}

func TestOnlyCommittedRecordsAreReplayed(t *testing.T) {
	withReplayNode(t, func(t *testing.T, f replayNode) {
		writer := f.Client("writer", kgo.TransactionalID("writer"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		defer writer.Close()
		for _, value := range []string{"a", "b", "c"} {
			f.Must(writer.BeginTransaction())
			if f.produce(writer, 0, value); value != "c" {
				f.produce(writer, 1, value)
				f.Must(writer.EndTransaction(t.Context(), value == "a"))
			}
		}
		f.produce(f.Kafka, 0, "d")
		const before0, before1 = "0:a 0:baborted 0:cpending 0:d", " 1:a 1:baborted"
		f.expect("dlq", before0+before1)
		r, p := f.plan("dlq", "dlq")
		if p = orPanic(r.Run(t.Context(), f.Kafka, p)); p.Uncommitted != 3 {
			t.Errorf("got %+v", p)
		}
		f.expect("dlq", before0+" 0:a 0:d"+before1+" 1:a")
	})
}

func TestARecreatedTopicIsNotReplayed(t *testing.T) {
	withReplayNode(t, func(t *testing.T, f replayNode) {
		f.produce(f.Kafka, 0, "old")
		r, p := f.plan("dlq", "jobs")
		orPanic(f.Admin.DeleteTopic(t.Context(), "dlq"))
		orPanic(f.Admin.CreateTopic(t.Context(), 2, 1, nil, "dlq"))
		if _, err := r.Run(t.Context(), f.Kafka, p); err == nil || !strings.Contains(err.Error(), "created again") {
			t.Errorf("got %v", err)
		}
	})
}

func TestRecordsDeletedAfterTheCountAreReported(t *testing.T) {
	withReplayNode(t, func(t *testing.T, f replayNode) {
		f.produce(f.Kafka, 0, "a", "b", "c")
		f.produce(f.Kafka, 1, "d")
		r, p := f.plan("dlq", "jobs")
		f.produce(f.Kafka, 1, "late")
		before := kadm.OffsetsList{{Topic: "dlq", Partition: 0, At: 2}, {Topic: "dlq", Partition: 1, At: 2}}
		f.Must(orPanic(f.Admin.DeleteRecords(t.Context(), before.Offsets())).Error())
		if p = orPanic(r.Run(t.Context(), f.Kafka, p)); p.Deleted != 3 || len(p.Notes()) != 1 {
			t.Errorf("got %+v", p)
		}
		f.expect("jobs", "0:c")
	})
}
