package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	queuePartitions = 2
	queueConsumers  = 4
	deliveryLimit   = 4
	lockDuration    = 2 * time.Second
	// These apply with Workload.QueueWaits.
	retryBackoff  = 200 * time.Millisecond
	deliveryDelay = 300 * time.Millisecond
)

// The events that the share consumers count.
const (
	acceptedRecord  = "accepted"
	releasedRecord  = "released"
	rejectedRecord  = "rejected"
	exhaustedRecord = "exhausted"
	redelivery      = "redeliveries"
	expiredLock     = "expired locks"
	unconfirmedAck  = "unconfirmed acknowledgments"
	consumerDeath   = "deaths"
)

// ShareEvents counts what the share consumers did.
type ShareEvents map[string]int

// Missing returns the events that never happened.
func (e ShareEvents) Missing() []string {
	all := []string{acceptedRecord, releasedRecord, rejectedRecord, exhaustedRecord, redelivery, expiredLock, unconfirmedAck, consumerDeath}
	return slices.DeleteFunc(all, func(name string) bool { return e[name] > 0 })
}

// Accepted returns the number of confirmed acceptances.
func (e ShareEvents) Accepted() int { return e[acceptedRecord] }

// String is one line.
func (e ShareEvents) String() string { return formatEvents("queue", e) }

// shareWorkload runs a read_committed share group with a dead-letter topic. Some records are written in transactions,
// so that markers and aborted records leave gaps.
type shareWorkload struct {
	*Workload
	queue, deadLetterTopic string // the group is named like the queue
	topicID                kadm.TopicID
	decompressor           kgo.Decompressor

	busy context.Context // when it ends, so do the input and the faults that the consumers cause
	calm context.CancelFunc

	statsMu sync.Mutex
	events  ShareEvents
	history shareHistory
	backlog error // nil once the queue is drained
}

var errQueueNotStarted = errors.New("the queue has not started")

func newShareWorkload(ctx context.Context, w *Workload) *shareWorkload {
	x := &shareWorkload{
		Workload: w, queue: "queue-" + w.Run, deadLetterTopic: "dlq." + w.Run, decompressor: kgo.DefaultDecompressor(), events: ShareEvents{},
		history: shareHistory{deliveries: map[place][]*delivery{}, waits: w.QueueWaits}, backlog: errQueueNotStarted,
	}
	x.busy, x.calm = context.WithCancel(ctx)
	return x
}

// pace is the mean time that a consumer holds its records.
func (x *shareWorkload) pace() time.Duration { return max(5*x.Pace, 50*time.Millisecond) }

func (x *shareWorkload) count(event string) {
	x.statsMu.Lock()
	defer x.statsMu.Unlock()
	x.events[event]++
}

// oneIn decides whether a consumer causes a fault.
func (x *shareWorkload) oneIn(n int) bool { return x.busy.Err() == nil && rand.IntN(n) == 0 }

func (x *shareWorkload) run(ctx context.Context) {
	k := x.Clients(nil, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer k.Close()
	for err := x.setUp(ctx, k); err != nil; err = x.setUp(ctx, k) {
		x.setBacklog(err)
		if x.pause(ctx, x.pace()); ctx.Err() != nil {
			return
		}
	}
	var workers sync.WaitGroup
	defer workers.Wait()
	for slot := range queueConsumers {
		workers.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				c := &shareConsumer{shareWorkload: x, id: fmt.Sprint("consumer-", slot, "-", n), sessions: map[int32]*shareSession{}}
				c.live(ctx)
			}
		})
	}
	workers.Go(func() {
		for ; x.busy.Err() == nil; x.pause(x.busy, x.pace()) {
			x.feedInTransactions(x.busy)
		}
	})
	for ; x.busy.Err() == nil; x.pause(x.busy, 2*x.pace()) {
		x.feed(x.busy, k)
	}
	for ; ctx.Err() == nil && x.QueueBacklog() != nil; x.pause(ctx, x.pace()) {
		x.setBacklog(x.checkDrained(ctx, k))
	}
}

// setUp creates the queue last, so that every node that knows it also knows the group's settings.
func (x *shareWorkload) setUp(ctx context.Context, k *kgo.Client) error {
	adm, kind := kadm.NewClient(k), Kind{Replicas: 3}
	optIn := map[string]*string{"errors.deadletterqueue.group.enable": new("true")}
	if _, err := x.ensureTopic(ctx, adm, x.deadLetterTopic, 1, kind, optIn); err != nil {
		return fmt.Errorf("create %s: %w", x.deadLetterTopic, err)
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: x.queue,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")},
			{Name: "share.isolation.level", Value: new("read_committed")},
			{Name: "errors.deadletterqueue.topic.name", Value: &x.deadLetterTopic},
			{Name: "errors.deadletterqueue.copy.record.enable", Value: new("true")},
		},
	}}
	if x.QueueWaits {
		req.Resources[0].Configs = append(req.Resources[0].Configs, []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.retry.backoff.ms", Value: new(fmt.Sprint(retryBackoff.Milliseconds()))},
			{Name: "share.delivery.delay.ms", Value: new(fmt.Sprint(deliveryDelay.Milliseconds()))},
		}...)
	}
	resp, err := req.RequestWith(ctx, k)
	if err == nil {
		err = kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("configure group %s: %w", x.queue, err)
	}
	kind.Tiered = x.tiered()
	x.topicID, err = x.ensureTopic(ctx, adm, x.queue, queuePartitions, kind, nil)
	return err
}

// feed writes a few records to one partition. The check reads the log to learn which ones were stored.
func (x *shareWorkload) feed(ctx context.Context, k *kgo.Client) {
	index := rand.Int32N(queuePartitions)
	for range 1 + rand.IntN(8) {
		k.TryProduce(ctx, &kgo.Record{Topic: x.queue, Partition: index, Value: fmt.Append(nil, "job-", x.serial.Add(1))}, nil)
	}
}

// feedInTransactions commits and aborts transactions until one fails.
func (x *shareWorkload) feedInTransactions(ctx context.Context) {
	k := x.Clients(nil, kgo.WithContext(ctx), kgo.TransactionalID(x.queue), kgo.TransactionTimeout(txnTimeout),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer k.Close()
	for ; ctx.Err() == nil && k.BeginTransaction() == nil; x.pause(ctx, 10*x.pace()) {
		x.feed(ctx, k)
		if k.Flush(ctx) != nil || k.EndTransaction(ctx, rand.IntN(2) == 0) != nil {
			return
		}
	}
}

// DrainQueue ends the input of the queue, and the faults that its consumers cause themselves.
func (w *Workload) DrainQueue() {
	if x := w.shares.Load(); x != nil {
		x.calm()
	}
}

// QueueBacklog describes what is left in the queue. It returns nil once the lag has reached 0 after DrainQueue.
func (w *Workload) QueueBacklog() error {
	x := w.shares.Load()
	if x == nil {
		return errQueueNotStarted
	}
	x.statsMu.Lock()
	defer x.statsMu.Unlock()
	return x.backlog
}

func (x *shareWorkload) setBacklog(err error) {
	x.statsMu.Lock()
	defer x.statsMu.Unlock()
	x.backlog = err
}

func (x *shareWorkload) checkDrained(ctx context.Context, k *kgo.Client) error {
	adm := kadm.NewClient(k)
	ends, err := logEnds(ctx, adm, x.queue)
	if err != nil {
		return err
	}
	starts, lag, err := x.startOffsets(ctx, k)
	if err != nil {
		return err
	}
	if lag != [queuePartitions]int64{} || !maps.Equal(starts, ends) {
		// These only explain a stall, so their errors do not matter.
		stable, _ := adm.ListCommittedOffsets(ctx, x.queue)
		groups, _ := adm.DescribeShareGroups(ctx, x.queue)
		return fmt.Errorf("lag %v, start offsets %v, log ends %v, last stable offsets %+v, members %+v",
			lag, starts, ends, stable[x.queue], groups[x.queue].Members)
	}
	x.history.drained = ends
	return nil
}

func logEnds(ctx context.Context, adm *kadm.Client, topics ...string) (map[partition]int64, error) {
	listed, err := adm.ListEndOffsets(ctx, topics...)
	ends := map[partition]int64{}
	listed.Each(func(o kadm.ListedOffset) { ends[partition{o.Topic, o.Partition}] = o.Offset })
	return ends, cmp.Or(err, listed.Error())
}

// startOffsets avoids kadm, which drops the error messages of partitions.
func (x *shareWorkload) startOffsets(ctx context.Context, k kmsg.Requestor) (starts map[partition]int64, lag [queuePartitions]int64, _ error) {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: x.queue}}
	resp, err := req.RequestWith(ctx, k)
	if err != nil {
		return nil, lag, fmt.Errorf("describe the share offsets: %w", err)
	}
	starts = map[partition]int64{}
	for _, g := range resp.Groups {
		err = cmp.Or(err, errorWithMessage(g.ErrorCode, g.ErrorMessage))
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				starts[partition{t.Topic, p.Partition}], lag[p.Partition] = p.StartOffset, p.Lag
				err = cmp.Or(err, errorWithMessage(p.ErrorCode, p.ErrorMessage))
			}
		}
	}
	return starts, lag, err
}

func errorWithMessage(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err == nil || message == nil {
		return err
	}
	return fmt.Errorf("%w (%s)", err, *message)
}

// check adds the anomalies of the queue to a summary. The consumers must have exited.
func (x *shareWorkload) check(ctx context.Context, s *Summary) error {
	if s.Queue = maps.Clone(x.events); x.backlog != nil {
		s.wrong("%s: %v", remainingLag, x.backlog)
	}
	for err := x.readStored(ctx); err != nil; err = x.readStored(ctx) {
		if x.pause(ctx, x.pace()); ctx.Err() != nil {
			return fmt.Errorf("read %s: %w", x.queue, err)
		}
	}
	for at := range x.history.deadLetters {
		if rejected, _ := x.history.acknowledged(at, ackReject); !rejected {
			s.Queue[exhaustedRecord]++
		}
	}
	for _, f := range x.history.check() {
		s.wrong("%s: %s", f.anomaly, f.detail)
	}
	return nil
}

// readStored adds the start offsets, the committed records and the dead letters to the history.
func (x *shareWorkload) readStored(ctx context.Context) error {
	k := x.Clients(nil, kgo.ConsumeTopics(x.queue, x.deadLetterTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), kgo.FetchMaxWait(time.Second))
	defer k.Close()
	h, adm := &x.history, kadm.NewClient(k)
	ends, err := logEnds(ctx, adm, x.queue, x.deadLetterTopic)
	if err != nil {
		return err
	}
	maps.DeleteFunc(ends, func(_ partition, end int64) bool { return end == 0 })
	h.committed, h.deadLetters = map[place]string{}, map[place][]deadLetter{}
	for len(ends) > 0 && ctx.Err() == nil {
		k.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if r.Topic == x.deadLetterTopic {
				at, letter := parseDeadLetter(r)
				h.deadLetters[at] = append(h.deadLetters[at], letter)
			} else if !r.Attrs.IsControl() {
				h.committed[place{r.Topic, r.Partition, r.Offset}] = string(r.Value)
			}
			if p := (partition{r.Topic, r.Partition}); r.Offset+1 >= ends[p] {
				delete(ends, p)
			}
		})
	}
	h.starts, _, err = x.startOffsets(ctx, k)
	return cmp.Or(ctx.Err(), err)
}

// parseDeadLetter reads a malformed number as -1, which the checker reports.
func parseDeadLetter(r *kgo.Record) (original place, letter deadLetter) {
	headers := map[string]string{}
	for _, h := range r.Headers {
		headers[h.Key] = string(h.Value)
	}
	number := func(name string) int {
		n, err := strconv.Atoi(headers["__dlq.errors."+name])
		if err != nil {
			return -1
		}
		return n
	}
	original = place{headers["__dlq.errors.topic"], int32(number("partition")), int64(number("offset"))}
	return original, deadLetter{string(r.Value), number("delivery.count")}
}
