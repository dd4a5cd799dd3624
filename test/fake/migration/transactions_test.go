package migration

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// history is what a transactional producer does in its own topic, one step per character: a letter is a record, "+"
// commits, and "-" aborts. On Kafka, "^" restarts the producer, "@" only adds the partition, "!" is another producer's record
// with a future timestamp, and "#" deletes the log's segments.
type history struct {
	name string
	// onKafka are the acknowledged steps. The partition lacks the last lost of them, and the coordinator the last forgotten.
	onKafka         string
	lost, forgotten int
	// onChronik are the steps after the import. The producer aborts and stops at the first that is rejected.
	onChronik string
	// want are the committed records, followed by "?" after a rejection.
	want string
	// age is how much older than the clock the records' timestamps are.
	age time.Duration
	// skew is how far the leader's clock is behind the coordinator's.
	skew time.Duration
}

var anyShutdown = []history{
	{name: "commit", onKafka: "a-bc", onChronik: "+", want: "bc"},
	{name: "continue", onKafka: "a+b", onChronik: "c+d+", want: "abcd"},
	{name: "event-time", onKafka: "a+b", onChronik: "c+", want: "abc", age: time.Minute},
	{name: "idle", onKafka: "a+b-c+", want: "ac"},
	{name: "skipped-commit", onKafka: "a-b+", lost: 1, onChronik: "c-", want: "b"},
	{name: "skipped-abort", onKafka: "a+b-", lost: 1, onChronik: "c+", want: "ac"},
	{name: "skipped-idle", onKafka: "a+", lost: 1, want: "a"},
	{name: "skipped-event-time", onKafka: "a+b-c+", lost: 1, want: "ac", age: time.Minute},
	{name: "event-time-after-abort", onKafka: "a-b", onChronik: "+", want: "b", age: time.Minute},
	{name: "skipped-after-future", onKafka: "!a-b+", lost: 1, want: "b", age: time.Minute},
	{name: "open-after-future", onKafka: "!a-b", onChronik: "+", want: "b", age: time.Minute},

	// If the replicas have caught up since an unclean election, Kafka's metadata has no sign of these losses.
	{name: "lost-abort", onKafka: "a-b", lost: 2, onChronik: "+", want: "?"},
	{name: "lost-next", onKafka: "a+b-c+", lost: 3, want: "a"},
	{name: "lost-event-time", onKafka: "a+b-c+d+", lost: 5, want: "a", age: time.Minute},
	{name: "lost-restart", onKafka: "a-^b+", lost: 3},
	{name: "lost-after-future", onKafka: "!a+b-c+", lost: 3, want: "a"},
	{name: "lost-after-purge", onKafka: "a+#b+c-d+", lost: 3, want: "b"},
}

var cleanShutdown = []history{
	{name: "skipped-with-skew", onKafka: "a-b+", lost: 1, want: "b", age: time.Minute, skew: time.Second},
	{name: "open-with-skew", onKafka: "a-b", onChronik: "+", want: "b", age: time.Minute, skew: time.Second},
	{name: "skipped-after-purge", onKafka: "a-#b+", lost: 1, want: "b", age: time.Minute},
	{name: "open-after-purge", onKafka: "a-#b", onChronik: "+", want: "b", age: time.Minute},
}

var powerLoss = []history{
	{name: "lost-all", onKafka: "a+b", lost: 1, onChronik: "+", want: "a?"},
	{name: "lost-some", onKafka: "a+bc", lost: 1, onChronik: "d+", want: "a?"},
	{name: "lost-producer", onKafka: "a", lost: 1, onChronik: "b+", want: "?"},
	{name: "lost-all-markers", onKafka: "a+#b-c+", lost: 3},
}

// In version 2, these records keep the transaction open until the producer's next abort in the partition.
var lostState = history{name: "lost-state", onKafka: "a+b", forgotten: 1, want: "a", onChronik: "c-"}

// Only in version 1 can a producer add a partition that has no leader.
var addedAgain = history{name: "added-again", onKafka: "a-@", lost: 1, onChronik: "b+", want: "?"}

// In version 1, the next write follows a gap in the sequence.
var lostTwo = map[int]history{
	1: {name: "lost-two", onKafka: "a-b+", lost: 3, onChronik: "c+", want: "?"},
	2: {name: "lost-two", onKafka: "a-b+", lost: 3, onChronik: "c+", want: "c"},
}

func TestTransactions(t *testing.T) {
	for shutdown, histories := range map[string][]history{"clean": cleanShutdown, "killed": powerLoss} {
		for _, version := range []int{1, 2} {
			t.Run(fmt.Sprint(shutdown, "/version", version), func(t *testing.T) {
				run(t, combined, func(r *rig) {
					histories := append(slices.Concat(anyShutdown, histories), lostTwo[version])
					if version == 1 {
						histories = append(histories, addedAgain)
					}
					if shutdown == "killed" && version == 1 {
						histories = append(histories, lostState)
					}
					producers := r.writeHistories(histories, version == 2)
					for _, n := range r.Nodes {
						if shutdown == "killed" {
							r.Must(n.Files().Remove(cleanMarker))
						}
					}
					r.start(1, 2, 3)
					for _, p := range producers {
						p.resume()
					}
				})
			})
		}
	}
}

// The cleaner has time to run, and the coordinator reloads its log, before the partition has a leader.
func TestSkippedMarkerOfALateBroker(t *testing.T) {
	run(t, dedicated, func(r *rig) {
		first := len(r.log)
		p := r.writeHistories([]history{{name: "late", onKafka: "a+", lost: 1, onChronik: "b-", want: "a"}}, true)[0]
		copy(r.log[first:], topic(p.name, inSync(r.c)))
		r.writeMetadata(1, r.log, r.Nodes...)
		r.start(1, 2, 3, r.a, r.b)
		time.Sleep(20 * time.Second)
		r.Must(r.Stop())
		r.start(1, 2, 3, r.a, r.b, r.c)
		p.resume()
	})
}

// A replica that was out of sync in Kafka, or that a reassignment has added, copies Kafka's records after the import.
func TestSkippedMarkerOnACopiedReplica(t *testing.T) {
	for _, copied := range []string{txn.Topic, "orders"} {
		t.Run(copied, func(t *testing.T) {
			run(t, dedicated, func(r *rig) {
				before := slices.Clone(r.log)
				p := r.writeHistories([]history{{name: "orders", onKafka: "a+", lost: 1, onChronik: "b-", want: "a"}}, true)[0]
				states := map[string]kraft.Partition{txn.Topic: inSync(r.c), p.name: inSync(r.c)}
				states[copied] = kraft.Partition{
					Replicas: []int32{r.b, r.a}, ISR: []int32{r.a}, Leader: r.a, AddingReplicas: []int32{r.b}, RemovingReplicas: []int32{r.a},
				}
				r.writeMetadata(1, slices.Concat(before, topic(txn.Topic, states[txn.Topic]), topic(p.name, states[p.name])), r.Nodes...)
				r.Must(r.Node(r.b).Files().RemoveAll(testcluster.DataDir + "/" + copied + "-0"))
				r.start(1, 2, 3, r.a, r.b)
				r.AwaitImage("the reassignment", func(img *metadata.Image) bool { return img.Partition(topicID(copied), 0).Leader == r.b })
				r.start(r.c)
				p.resume()
			})
		})
	}
}

// producer acts out a history.
type producer struct {
	history
	txn.Producer
	r          *rig
	version2   bool
	sequence   int32
	start, end int // the offsets of the log in Kafka, including its lost batches
}

func (r *rig) writeHistories(histories []history, version2 bool) (producers []*producer) {
	var states []record.Batch
	for i, h := range histories {
		p := &producer{history: h, Producer: txn.Producer{ID: int64(i)}, r: r, version2: version2}
		data, own := p.runOnKafka()
		p.end = len(data)
		r.writeBatches(h.name, p.start, data[p.start:p.end-h.lost])
		producers, states = append(producers, p), append(states, own[:len(own)-h.forgotten]...)
	}
	r.writeBatches(txn.Topic, 0, states)
	r.writeMetadata(1, r.log, r.Nodes...)
	return producers
}

func (r *rig) writeBatches(name string, start int, batches []record.Batch) {
	var aborted []byte // the transaction index
	first := uint64(max(start, 1))
	for i, b := range batches {
		offset := start + i
		if m, ok, _ := b.Marker(); ok {
			if last := uint64(offset); !m.Commit {
				aborted = append(aborted, 0, 0) // the version
				for _, n := range []uint64{uint64(b.ProducerID()), first, last, last + 1} {
					aborted = binary.BigEndian.AppendUint64(aborted, n)
				}
			}
			first = uint64(offset) + 1
		}
		binary.BigEndian.PutUint64(b, uint64(offset))
		binary.BigEndian.PutUint32(b[12:], 0) // the leader epoch
	}
	for _, n := range r.Nodes {
		r.write(n.ID, fmt.Sprintf("%s/%s-0/%020d.txnindex", testcluster.DataDir, name, start), string(aborted))
	}
	r.log = append(r.log, topic(name, inSync(r.a, r.b, r.c))...)
	r.writeSegment(name, 0, slices.Concat(batches...), fmt.Sprintf("0\n1\n0 %d\n", start), r.a, r.b, r.c)
	if start == 0 {
		return
	}
	segment := func(base int) string { return fmt.Sprintf("%s/%s-0/%020d.log", testcluster.DataDir, name, base) }
	for _, id := range []int32{r.a, r.b, r.c} {
		r.Must(r.Node(id).Files().Rename(segment(0), segment(start)))
	}
}

func (r *rig) plainBatch(key, value []byte) record.Batch {
	b := record.NewBuilder()
	b.Add(time.Now().UnixMilli(), key, value)
	batch, err := b.Build()
	r.Must(err)
	return batch
}

// runOnKafka returns the batches of the partition, which starts with another producer's, and of the coordinator.
func (p *producer) runOnKafka() (data, states []record.Batch) {
	md := txn.Metadata{PreviousID: -1, NextID: -1, TimeoutMillis: 900_000, Version2: p.version2}
	enter := func(state txn.State, partitions ...txn.Partition) {
		md.Producer, md.State, md.Partitions, md.UpdateMillis = p.Producer, state, partitions, time.Now().UnixMilli()
		rec := md.Record(p.name)
		states = append(states, p.r.plainBatch(rec.Key, rec.Value))
	}
	data = append(data, p.r.plainBatch(nil, nil))
	for _, step := range []byte(p.onKafka) {
		time.Sleep(time.Millisecond)
		switch step {
		case '!':
			b := record.NewBuilder()
			b.Add(time.Now().Add(time.Hour).UnixMilli(), nil, nil)
			batch, err := b.Build()
			p.r.Must(err)
			data = append(data, batch)
			continue
		case '#':
			p.start = len(data)
			continue
		case '^':
			p.Epoch, p.sequence = p.Epoch+1, 0
			enter(txn.Empty)
			continue
		}
		ending, ends := map[byte][2]txn.State{'+': {txn.PrepareCommit, txn.CompleteCommit}, '-': {txn.PrepareAbort, txn.CompleteAbort}}[step]
		if ends {
			p.ended()
			enter(ending[0], md.Partitions...)
			data = append(data, record.NewMarker(p.ID, p.Epoch, record.Marker{Commit: step == '+'}, md.UpdateMillis-p.skew.Milliseconds()))
			enter(ending[1])
			continue
		}
		if md.State != txn.Ongoing {
			md.StartMillis = time.Now().UnixMilli()
			enter(txn.Ongoing, txn.Partition{Topic: p.name})
		}
		if step != '@' {
			data = append(data, p.nextBatch(step))
		}
	}
	return data, states
}

func (p *producer) ended() {
	if p.version2 {
		p.Epoch, p.sequence = p.Epoch+1, 0
	}
}

func (p *producer) nextBatch(letter byte) record.Batch {
	b := record.NewBuilder()
	b.Transactional, b.ProducerID, b.ProducerEpoch, b.BaseSequence = true, p.ID, p.Epoch, p.sequence
	b.Add(time.Now().Add(-p.age).UnixMilli(), nil, []byte{letter})
	batch, err := b.Build()
	p.r.Must(err)
	p.sequence++
	return batch
}

// resume runs the steps after the import, and checks what a read_committed consumer receives.
func (p *producer) resume() {
	r, versions := p.r, kversion.V3_7_0()
	if p.version2 {
		versions = kversion.V4_0_0()
	}
	versions.SetMaxKeyVersion(kmsg.AddPartitionsToTxn.Int16(), 3) // later versions are for brokers
	k := r.Client("client", kgo.SeedBrokers(r.Node(r.b).Addr()), kgo.MaxVersions(versions),
		kgo.ConsumeTopics(p.name), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer k.Close()
	var got, rejected string
	for _, step := range []byte(p.onChronik) {
		if err := p.step(k, step); err != nil {
			r.T.Logf("%s: step %c: %v", p.name, step, err)
			r.Must(p.step(k, '-'))
			rejected = "?"
			break
		}
	}
	ctx, cancel := context.WithTimeout(r.T.Context(), 30*time.Second)
	defer cancel()
	last, err := k.ProduceSync(ctx, &kgo.Record{Topic: p.name}).First()
	r.Must(err)
	for offset := int64(0); offset < last.Offset && ctx.Err() == nil; {
		k.PollFetches(ctx).EachRecord(func(rec *kgo.Record) { got, offset = got+string(rec.Value), rec.Offset })
	}
	if got+rejected != p.want || ctx.Err() != nil {
		r.T.Errorf("%s: got %q (error: %v), want %q", p.name, got+rejected, ctx.Err(), p.want)
	}
	if want := int64(p.end); p.onChronik == "" && p.lost <= 1 && last.Offset != want {
		r.T.Errorf("%s: the log ends at offset %d, want %d", p.name, last.Offset, want)
	}
}

func (p *producer) step(k *kgo.Client, step byte) (err error) {
	if step == '+' || step == '-' {
		if err = p.send(k, txn.Topic, &kmsg.EndTxnRequest{TransactionalID: p.name, ProducerID: p.ID, ProducerEpoch: p.Epoch, Commit: step == '+'}); err == nil {
			p.ended()
		}
		return err
	}
	if !p.version2 {
		err = p.send(k, txn.Topic, &kmsg.AddPartitionsToTxnRequest{
			TransactionalID: p.name, ProducerID: p.ID, ProducerEpoch: p.Epoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: p.name, Partitions: []int32{0}}},
		})
	}
	return cmp.Or(err, p.send(k, p.name, &kmsg.ProduceRequest{
		TransactionID: &p.name, Acks: -1, TimeoutMillis: 5000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: p.name, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: p.nextBatch(step)}}}},
	}))
}

// send repeats a request to the leader of a topic until it has a final result.
func (p *producer) send(k *kgo.Client, topic string, req kmsg.Request) (result error) {
	wait.For(p.r.T, "a final response", func() error {
		resp, err := k.Broker(int(p.r.Image().Partition(topicID(topic), 0).Leader)).Request(p.r.T.Context(), req)
		if err != nil {
			return err
		}
		switch resp := resp.(type) {
		case *kmsg.EndTxnResponse:
			result = kerr.ErrorForCode(resp.ErrorCode)
		case *kmsg.AddPartitionsToTxnResponse:
			result = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		case *kmsg.ProduceResponse:
			result = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		}
		if kerr.IsRetriable(result) || errors.Is(result, kerr.ConcurrentTransactions) {
			return result
		}
		return nil
	})
	return result
}
