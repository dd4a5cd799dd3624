package sim

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// The dead-letter topic is offline while records are rejected. Then the source's leader dies, and no consumer returns.
func TestDeadLettersSurviveFailovers(t *testing.T) {
	withJobQueue(t, 3, func(q *jobQueue) {
		const n = 1500 // more than one batch of dead letters
		value := strings.Repeat("v", 1000)
		q.create(deadJobs, []int32{3}, deadLetterOptIn+"=true")
		q.setGroup(deadLetterCopy, "true")
		q.produce(slices.Repeat([]string{value}, n)...)
		q.c.Node(3).Kill()
		q.acknowledge(n, kgo.AckReject)
		q.awaitStuck(deadJobs, "partition 0 has no leader")
		q.awaitStart(0)

		q.c.Node(1).PowerLoss()
		q.c.Node(3).Start()
		for offset, r := range q.letters(deadJobs, n) {
			if string(r.Key) != strconv.Itoa(offset) || string(r.Value) != value {
				q.t.Fatalf("the dead letter of offset %d has key %q and %d bytes", offset, r.Key, len(r.Value))
			}
		}
		q.awaitStart(n)
	})
}

// The leader of the dead-letter topic appends a letter, and dies before its follower has it.
func TestDeadLettersWaitForTheReplicas(t *testing.T) {
	withJobQueue(t, 3, func(q *jobQueue) {
		q.create(deadJobs, []int32{3, 2}, "min.insync.replicas=1")
		q.produce("a")
		q.acknowledge(1, kgo.AckReject)
		leader := q.c.Node(3)
		p, err := leader.Node().Replicas().ByName([]byte(deadJobs), 0)
		q.must(err)
		q.c.Slow(leader.Name, q.c.Node(2).Name, 100*time.Millisecond)
		enabled := make(chan error, 1)
		go func() { enabled <- q.set(kmsg.ConfigResourceTypeTopic, deadJobs, deadLetterOptIn, "true") }()
		for p.End() == 0 && q.ctx.Err() == nil {
			time.Sleep(5 * time.Millisecond)
		}
		time.Sleep(30 * time.Millisecond) // long enough for the flush and a premature response
		leader.PowerLoss()
		q.must(<-enabled)
		q.letters(deadJobs, 1)
	})
}

func TestForbiddenDeadLetterTopics(t *testing.T) {
	withJobQueue(t, 1, func(q *jobQueue) {
		for _, name := range []string{metadata.OffsetsTopic, " " + metadata.OffsetsTopic} {
			if err := q.set(kmsg.ConfigResourceTypeGroupConfig, jobs, deadLetterTopic, name); !errors.Is(err, kerr.InvalidConfig) {
				q.t.Errorf("naming %q: %v", name, err)
			}
		}
		q.produce("a", "b")
		q.acknowledge(2, kgo.AckReject)
		q.awaitStuck(deadJobs, "the topic does not exist")
		for _, tc := range []struct{ topic, settings, cause string }{
			{deadJobs, "", "the topic has not opted in"},
			{"dlq.table", deadLetterOptIn + "=true cleanup.policy=compact", "the topic is compacted"},
			{"payments", deadLetterOptIn + "=true", "the name does not start with"},
		} {
			q.create(tc.topic, []int32{1}, strings.Fields(tc.settings)...)
			q.setGroup(deadLetterTopic, tc.topic)
			q.awaitStuck(tc.topic, tc.cause)
			q.wantEmpty(tc.topic)
		}
		q.must(q.set(kmsg.ConfigResourceTypeBroker, "", deadLetterTopic+".prefix", ""))
		q.letters("payments", 2)
		q.await("[]", q.stuck)
	})
}

func TestRemovingTheDeadLetterTopicFreesTheQueue(t *testing.T) {
	withJobQueue(t, 1, func(q *jobQueue) {
		q.produce("a", "b")
		q.acknowledge(2, kgo.AckReject)
		q.awaitStuck(deadJobs, "the topic does not exist")
		q.setGroup(deadLetterTopic, "")
		q.awaitStart(2)
		q.await("[]", q.stuck)
	})
}

func TestDeletingAStuckGroup(t *testing.T) {
	withJobQueue(t, 1, func(q *jobQueue) {
		q.produce("a")
		q.acknowledge(1, kgo.AckReject)
		q.awaitStuck(deadJobs, "the topic does not exist")
		deleted, err := kadm.NewClient(q.k).DeleteGroup(q.ctx, jobs)
		q.must(errors.Join(err, deleted.Err))
		q.await("[]", q.stuck)
	})
}

func TestDeadLetterHeaders(t *testing.T) {
	withJobQueue(t, 1, func(q *jobQueue) {
		q.must(q.set(kmsg.ConfigResourceTypeBroker, "", "errors.deadletterqueue.auto.create.topics.enable", "true"))
		q.produce("rejected")
		q.acknowledge(1, kgo.AckReject)
		q.produce("exhausted")
		q.acknowledge(5, kgo.AckRelease)
		letters := q.letters(deadJobs, 2)
		for offset, want := range []string{
			"[{topic jobs} {partition 0} {offset 0} {group jobs} {delivery.count 1} {message Offset rejected by client.}]",
			"[{topic jobs} {partition 0} {offset 1} {group jobs} {delivery.count 5} {message Offset delivery count exceeded the threshold.}]",
		} {
			r := letters[offset]
			if got := fmt.Sprintf("%s", r.Headers); got != strings.ReplaceAll(want, "{", "{__dlq.errors.") || r.Key != nil || r.Value != nil {
				q.t.Errorf("offset %d: key %q, value %q, headers %s", offset, r.Key, r.Value, got)
			}
		}
	})
}

func TestADeadLetterKeepsTheHeadersThatNameItsSchemas(t *testing.T) {
	withJobQueue(t, 1, func(q *jobQueue) {
		q.setGroup(deadLetterCopy, "true")
		q.create(deadJobs, []int32{1}, deadLetterOptIn+"=true")
		headers := []kgo.RecordHeader{
			{Key: "trace", Value: []byte("t")}, {Key: "__key_schema_id", Value: []byte("k")}, {Key: "__value_schema_id", Value: []byte("v")},
		}
		q.must(q.k.ProduceSync(q.ctx, &kgo.Record{Topic: jobs, Key: []byte("a"), Value: []byte("b"), Headers: headers}).FirstErr())
		q.acknowledge(1, kgo.AckReject)
		copied := slices.DeleteFunc(q.letters(deadJobs, 1)[0].Headers, func(h kgo.RecordHeader) bool { return strings.HasPrefix(h.Key, "__dlq.") })
		if got, want := fmt.Sprintf("%s", copied), fmt.Sprintf("%s", headers[1:]); got != want {
			q.t.Errorf("got the headers %s, want %s", got, want)
		}
	})
}

func TestDeadLettersOfRecordsThatCannotBeCopied(t *testing.T) {
	withJobQueue(t, 1, func(q *jobQueue) {
		q.setGroup(deadLetterCopy, "true")
		fits := strings.Repeat("x", 1500)
		q.produce("deleted", fits, fits+fits, fits)
		q.acknowledge(4, kgo.AckReject)
		_, err := kadm.NewClient(q.k).DeleteRecords(q.ctx, kadm.Offsets{jobs: {0: {At: 1}}})
		q.must(err)
		q.create(deadJobs, []int32{1}, deadLetterOptIn+"=true", "max.message.bytes=2000")
		letters := q.letters(deadJobs, 4)
		for offset, want := range []string{"", fits, "", fits} {
			if got := letters[offset].Value; string(got) != want {
				q.t.Errorf("offset %d has %d bytes, want %d", offset, len(got), len(want))
			}
		}
		q.awaitStart(4)
	})
}

func TestDeletingATopicRemovesItsShareState(t *testing.T) {
	withJobQueue(t, 1, func(q *jobQueue) {
		q.produce("a")
		q.acknowledge(1, kgo.AckAccept)
		time.Sleep(5 * time.Second) // past the sweep that follows the coordinator's start
		_, err := kadm.NewClient(q.k).DeleteTopic(q.ctx, jobs)
		q.must(err)
		k := q.c.Client(clientHost, kgo.ConsumeTopics(metadata.ShareGroupStateTopic))
		defer k.Close()
		for !slices.ContainsFunc(k.PollFetches(q.ctx).Records(), func(r *kgo.Record) bool { return r.Value == nil }) {
			q.must(q.ctx.Err())
		}
	})
}
