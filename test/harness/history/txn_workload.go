package history

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	txnPartitions = 2 // of each input and output topic
	txnTimeout    = 4 * time.Second
	// hangingAfter is how long a transaction may stay open in a healed cluster without producers.
	hangingAfter = txnTimeout + 30*time.Second
)

// txnWorkload copies input topics to output topics in transactions, and reads the output with read_committed.
// Its topics are separate from the data topics, whose checks expect offsets without gaps.
type txnWorkload struct {
	*Workload
	history txnHistory

	// Input topics, each named like its consumer group. Each partition of assignedInput belongs to one
	// transactional id, and the partitions of groupInput are distributed by the group protocol.
	assignedInput, groupInput string
	// Output topics. Keys are unique, so the cleaner may remove only aborted records and markers from
	// compacted. cached has write.caching, and is "" unless a data topic has it too.
	plain, compacted, cached string
	topicIDs                 map[string]kadm.TopicID
	dial                     dialFunc

	statsMu    sync.Mutex
	started    bool
	events     TxnEvents
	lastCommit time.Time // when the latest transaction began that has committed
}

func newTxnWorkload(w *Workload) *txnWorkload {
	name := func(role string) string { return "txn-" + w.Run + "-" + role }
	x := &txnWorkload{
		Workload: w, assignedInput: name("assigned"), groupInput: name("group"), plain: name("plain"), compacted: name("compacted"),
		topicIDs: map[string]kadm.TopicID{}, events: TxnEvents{},
	}
	if slices.ContainsFunc(w.Kinds, func(k Kind) bool { return k.Caching }) {
		x.cached = name("cached")
	}
	return x
}

func (x *txnWorkload) inputs() []string { return []string{x.assignedInput, x.groupInput} }

func (x *txnWorkload) outputs() []string {
	if x.cached == "" {
		return []string{x.plain, x.compacted}
	}
	return []string{x.plain, x.compacted, x.cached}
}

// pace is the mean pause between two transactions of a worker.
func (x *txnWorkload) pace() time.Duration { return max(10*x.Pace, 50*time.Millisecond) }

func (x *txnWorkload) count(event string) {
	x.statsMu.Lock()
	defer x.statsMu.Unlock()
	x.events[event]++
}

// run runs the workers until ctx ends.
func (x *txnWorkload) run(ctx context.Context) {
	k := x.Clients(nil, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer k.Close()
	x.dial = k.OptValue(kgo.Dialer).(dialFunc)
	for _, topic := range slices.Concat(x.inputs(), x.outputs()) {
		for x.createTopic(ctx, kadm.NewClient(k), topic) != nil {
			if x.pause(ctx, x.pace()); ctx.Err() != nil {
				return
			}
		}
	}
	x.statsMu.Lock()
	x.started = true
	x.statsMu.Unlock()

	var workers sync.WaitGroup
	defer workers.Wait()
	workers.Go(func() { x.feed(ctx, k) })
	workers.Go(func() { x.consume(ctx) })
	workers.Go(func() { x.abandon(ctx) })
	for i := range int32(txnPartitions) {
		workers.Go(func() { x.shareID(ctx, i) })
		workers.Go(func() { x.joinGroup(ctx, i) })
	}
}

func (x *txnWorkload) createTopic(ctx context.Context, adm *kadm.Client, topic string) (err error) {
	var configs map[string]*string
	if topic == x.compacted {
		configs = map[string]*string{
			"cleanup.policy": new("compact"), "delete.retention.ms": new("1000"), "segment.ms": new("3000"), "min.cleanable.dirty.ratio": new("0"),
		}
	}
	kind := Kind{Replicas: 3, Caching: topic == x.cached, Tiered: topic == x.plain && x.tiered()}
	x.topicIDs[topic], err = x.ensureTopic(ctx, adm, topic, txnPartitions, kind, configs)
	return err
}

// feed writes the input. An input is identified by its offset, so it needs no value.
func (x *txnWorkload) feed(ctx context.Context, k *kgo.Client) {
	for ; ctx.Err() == nil; x.pause(ctx, 5*x.pace()) {
		for _, topic := range x.inputs() {
			for i := range int32(5 * maxCopies * txnPartitions) {
				k.TryProduce(ctx, &kgo.Record{Topic: topic, Partition: i % txnPartitions}, nil)
			}
		}
	}
}

func (x *txnWorkload) reader() *kgo.Client {
	return x.Clients(nil, kgo.ConsumeTopics(x.outputs()...), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxWait(time.Second), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
}

// parse returns false for a record that no transaction wrote.
func (x *txnWorkload) parse(r *kgo.Record) (read, bool) {
	o, err := parseOutput(r.Value)
	return read{place{r.Topic, r.Partition, r.Offset}, o, r.Topic == x.cached}, err == nil
}

// consume follows the output topics.
func (x *txnWorkload) consume(ctx context.Context) {
	k := x.reader()
	defer k.Close()
	for ctx.Err() == nil {
		k.PollFetches(ctx).EachRecord(func(record *kgo.Record) {
			if r, ok := x.parse(record); ok {
				x.history.observe(r)
			}
		})
	}
}

// CommittedSince reports whether a transaction that began after a given moment has committed.
func (w *Workload) CommittedSince(moment time.Time) bool {
	x := w.txns.Load()
	if x == nil {
		return false
	}
	x.statsMu.Lock()
	defer x.statsMu.Unlock()
	return x.lastCommit.After(moment)
}

// check adds the anomalies of the transactions to a summary. The workers must have exited.
func (x *txnWorkload) check(ctx context.Context, s *Summary) error {
	if s.Transactions = maps.Clone(x.events); !x.started {
		return nil
	}
	final := finalState{offsets: map[partition]int64{}}
	if err := x.readOutput(ctx, &final); err != nil {
		return err
	}
	for _, input := range x.inputs() {
		if err := x.readOffsets(ctx, input, &final); err != nil {
			return err
		}
	}
	for _, f := range x.history.check(final) {
		s.wrong("%s: %s", f.anomaly, f.detail)
	}
	return nil
}

// readOutput appends a plain record to each output partition and reads up to it. A read_committed consumer
// gets there only when all earlier transactions have ended.
func (x *txnWorkload) readOutput(ctx context.Context, final *finalState) error {
	k := x.reader()
	defer k.Close()
	var last []*kgo.Record
	for _, topic := range x.outputs() {
		for i := range int32(txnPartitions) {
			last = append(last, &kgo.Record{Topic: topic, Partition: i, Key: []byte("end"), Value: []byte("end")})
		}
	}
	if err := k.ProduceSync(ctx, last...).FirstErr(); err != nil {
		return fmt.Errorf("write to the output of transactions: %w", err)
	}
	ends := map[partition]int64{}
	for _, r := range last {
		ends[partition{r.Topic, r.Partition}] = r.Offset
	}
	reading, cancel := context.WithTimeout(ctx, hangingAfter)
	defer cancel()
	for len(ends) > 0 && reading.Err() == nil {
		k.PollFetches(reading).EachRecord(func(record *kgo.Record) {
			if r, ok := x.parse(record); ok {
				final.reads = append(final.reads, r)
			}
			if p := (partition{record.Topic, record.Partition}); record.Offset >= ends[p] {
				delete(ends, p)
			}
		})
	}
	for p, end := range ends {
		producers, err := kadm.NewClient(k).DescribeProducers(ctx, kadm.TopicsSet{p.topic: {p.index: {}}})
		opened := slices.DeleteFunc(producers.SortedProducers(), func(p kadm.DescribedProducer) bool { return p.CurrentTxnStartOffset < 0 })
		final.stuck = append(final.stuck, fmt.Sprintf("offset %d of %s-%d is not readable after %v; open transactions: %+v (error: %v)",
			end, p.topic, p.index, hangingAfter, opened, err))
	}
	return ctx.Err()
}

// readOffsets reads the stable offsets of an input topic.
func (x *txnWorkload) readOffsets(ctx context.Context, input string, final *finalState) error {
	k := x.Clients(nil)
	defer k.Close()
	for deadline := time.Now().Add(hangingAfter); ; x.pause(ctx, 200*time.Millisecond) {
		offsets, err := x.stableOffsets(ctx, k, input)
		switch {
		case err == nil:
			maps.Copy(final.offsets, offsets)
			return nil
		case errors.Is(err, kerr.UnstableOffsetCommit) && time.Now().After(deadline):
			final.stuck = append(final.stuck, fmt.Sprintf("group %s has pending offsets after %v", input, hangingAfter))
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("offsets of group %s: %w", input, err)
		}
	}
}
