package history

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// afterCut is how long after a point's time a record must have been sent for the point to lack it. The brokers hold
// their high watermarks for much less.
const afterCut = time.Second

// commitAck is an acknowledged commit of the workload's committer.
type commitAck struct {
	place
	at time.Time
}

// RestoreSummary is the result of CheckRestored.
type RestoreSummary struct {
	Records int // acknowledged with acks=all before the point, and found
	Copies  int // records of committed transactions
	Offsets int // group offsets that were compared with the end of their partition
	Writes  int // to the compacted topic
	Wrong   []string
}

// String is one line.
func (s *RestoreSummary) String() string {
	return fmt.Sprintf("%d acknowledged records, %d records of transactions, %d group offsets and %d writes to a compacted topic",
		s.Records, s.Copies, s.Offsets, s.Writes)
}

func (s *RestoreSummary) wrong(format string, args ...any) {
	if len(s.Wrong) < wrongLimit {
		s.Wrong = append(s.Wrong, fmt.Sprintf(format, args...))
	}
}

// restoreCheck compares a restored cluster with the history of its source.
type restoreCheck struct {
	RestoreSummary
	source   *Workload
	restored *Workload // only has the clients of the restored cluster
	client   *kgo.Client
	admin    *kadm.Client
	cut      time.Time
	topics   kadm.TopicDetails
	ends     map[partition]int64 // before the check has written anything
}

// CheckRestored checks a cluster that was restored from a complete point whose time is cut. The load must have
// ended. The check appends a record to each partition that it reads.
func (w *Workload) CheckRestored(ctx context.Context, clients Clients, cut time.Time) (*RestoreSummary, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	k := clients(nil)
	defer k.Close()
	c := &restoreCheck{source: w, restored: &Workload{Run: w.Run, Clients: clients}, client: k, admin: kadm.NewClient(k), cut: cut}
	for _, step := range []func(context.Context) error{c.awaitTopics, c.groups, c.records, c.transactions} {
		if err := step(ctx); err != nil {
			return &c.RestoreSummary, err
		}
	}
	return &c.RestoreSummary, nil
}

// retry calls try until it succeeds or ctx ends. A partition returns errors while it is being restored.
func (c *restoreCheck) retry(ctx context.Context, what string, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		if c.restored.pause(ctx, 100*time.Millisecond); ctx.Err() != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
}

func (c *restoreCheck) has(topic string) bool { return c.topics.Has(topic) }

func (c *restoreCheck) awaitTopics(ctx context.Context) error {
	return c.retry(ctx, "end offsets", func() (err error) {
		if c.topics, err = c.admin.ListTopics(ctx); err != nil {
			return err
		}
		c.ends, err = logEnds(ctx, c.admin, c.topics.Names()...)
		return err
	})
}

// groups checks that no group is ahead of its data, and that acknowledged commits were restored.
func (c *restoreCheck) groups(ctx context.Context) error {
	w := c.source
	readers := []string{w.members()} // the other groups commit counters
	if x := w.txns.Load(); x != nil {
		readers = append(readers, x.inputs()...)
	}
	for _, group := range readers {
		offsets, err := c.restored.fetchOffsets(ctx, group)
		if err != nil {
			return err
		}
		offsets.Each(func(o kadm.OffsetResponse) { c.position(group, partition{o.Topic, o.Partition}, o.At) })
	}
	if x := w.shares.Load(); x != nil && c.has(x.queue) {
		var starts map[partition]int64
		err := c.retry(ctx, "start offsets of "+x.queue, func() (err error) {
			starts, _, err = x.startOffsets(ctx, c.client)
			return err
		})
		if err != nil {
			return err
		}
		for p, start := range starts {
			c.position(x.queue, p, start)
		}
	}
	offsets, err := c.restored.fetchOffsets(ctx, w.group())
	if err != nil {
		return err
	}
	acknowledged := map[partition]int64{}
	for _, a := range w.commitAcks {
		if a.at.Before(c.cut) {
			acknowledged[partition{a.topic, a.partition}] = a.offset
		}
	}
	for p, offset := range acknowledged {
		if got, _ := offsets.Lookup(p.topic, p.index); got.At < offset {
			c.wrong("commit %d of %s-%d was acknowledged before the point; restored: %d", offset, p.topic, p.index, got.At)
		}
	}
	return nil
}

func (c *restoreCheck) position(group string, p partition, offset int64) {
	c.Offsets++
	if offset > c.ends[p] && !c.source.Lossy(p.topic) {
		c.wrong("group %s is at offset %d of %s-%d, which ends at %d", group, offset, p.topic, p.index, c.ends[p])
	}
}

// records checks the data topics and the compacted topic.
func (c *restoreCheck) records(ctx context.Context) error {
	w := c.source
	topics := slices.DeleteFunc(append(slices.Clone(w.topics), w.tableTopic()), func(topic string) bool { return !c.has(topic) })
	records, err := c.read(ctx, topics)
	if err != nil {
		return err
	}
	found := map[place]string{}
	var writes []tableWrite
	for _, r := range records {
		if r.Topic == w.tableTopic() {
			writes = append(writes, tableWrite{key: string(r.Key), value: string(r.Value)})
		} else {
			found[place{r.Topic, r.Partition, r.Offset}] = string(r.Value)
		}
	}
	for _, topic := range topics {
		if id, ok := w.created[topic]; ok && c.topics[topic].ID != id {
			c.wrong("topic %s had the ID %v; restored: %v", topic, id, c.topics[topic].ID)
		}
	}
	for _, a := range w.acked {
		got, ok := found[a.place]
		c.record(a, got, ok)
	}
	end := c.ends[partition{w.tableTopic(), 0}]
	if err := w.table.check(writes, end, c.cut); err != nil {
		c.wrong("compacted topic %s: %v", w.tableTopic(), err)
	}
	c.Writes = int(end)
	return nil
}

// record compares an acknowledged record with the restored record at its offset, if there is one.
func (c *restoreCheck) record(a ack, got string, found bool) {
	w := c.source
	required := a.all && a.at.Before(c.cut)
	switch {
	case got == a.value && a.sent.After(c.cut.Add(afterCut)):
		c.wrong("%v was sent %v after the point, and was restored", a.place, a.sent.Sub(c.cut))
	case got == a.value:
		if required {
			c.Records++
		}
	case w.mayBeLost(&a), !found && a.offset < w.trims.asked[partition{a.topic, a.partition}]:
	case required:
		c.wrong("%v was acknowledged %v before the point: %.40q; restored: %.40q", a.place, c.cut.Sub(a.at), a.value, got)
	case found && a.all && !w.Lossy(a.topic):
		c.wrong("%v was acknowledged for %.40q; restored: %.40q", a.place, a.value, got)
	}
}

// read returns the restored records of topics. It appends a record to each partition and reads up to that record,
// because the last offsets of a compacted log may have none.
func (c *restoreCheck) read(ctx context.Context, topics []string) (records []*kgo.Record, err error) {
	if len(topics) == 0 {
		return nil, nil
	}
	k := c.restored.Clients(nil, kgo.ConsumeTopics(topics...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer k.Close()
	defer context.AfterFunc(ctx, k.Close)()
	unread := maps.Clone(c.ends)
	maps.DeleteFunc(unread, func(p partition, _ int64) bool { return !slices.Contains(topics, p.topic) })
	var last []*kgo.Record
	for p := range unread {
		last = append(last, &kgo.Record{Topic: p.topic, Partition: p.index, Key: []byte("end"), Value: []byte("end")})
	}
	if err := k.ProduceSync(ctx, last...).FirstErr(); err != nil {
		return nil, fmt.Errorf("write to the restored topics: %w", err)
	}
	for _, r := range last {
		if end := unread[partition{r.Topic, r.Partition}]; r.Offset != end {
			c.wrong("%s-%d was restored up to offset %d, and its next record got offset %d", r.Topic, r.Partition, end, r.Offset)
		}
	}
	for len(unread) > 0 {
		fetches := k.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("read up to %v: %w", unread, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if p := (partition{r.Topic, r.Partition}); r.Offset < c.ends[p] {
				records = append(records, r)
			} else {
				delete(unread, p)
			}
		})
	}
	return records, nil
}

// transactions checks that transactions are atomic, that none hangs, and that each input has one copy.
func (c *restoreCheck) transactions(ctx context.Context) error {
	source := c.source.txns.Load()
	if source == nil {
		return nil
	}
	x := &txnWorkload{
		Workload: c.restored, assignedInput: source.assignedInput, groupInput: source.groupInput,
		plain: source.plain, compacted: source.compacted, cached: source.cached, topicIDs: source.topicIDs,
	}
	// No transaction begins before all these topics exist.
	final := finalState{offsets: map[partition]int64{}}
	if !slices.ContainsFunc(slices.Concat(x.inputs(), x.outputs()), func(topic string) bool { return !c.has(topic) }) {
		if err := x.readOutput(ctx, &final); err != nil {
			return err
		}
		for _, input := range x.inputs() {
			if err := x.readOffsets(ctx, input, &final); err != nil {
				return err
			}
		}
	}
	c.Copies = len(final.reads)
	for _, f := range source.history.at(c.cut).check(final) {
		c.wrong("%s: %s", f.anomaly, f.detail)
	}
	return nil
}

// at returns what a restore from a point of that time must honor. A commit that was acknowledged later has an
// unknown outcome.
func (h *txnHistory) at(cut time.Time) *txnHistory {
	h.mu.Lock()
	defer h.mu.Unlock()
	txns := slices.Clone(h.txns)
	for i, txn := range txns {
		if txn.outcome == committed && !txn.since.Before(cut) {
			txns[i].outcome = committing
		}
	}
	return &txnHistory{txns: txns}
}
