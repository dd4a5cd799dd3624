// Package history holds the workload that the simulation and the campaigns on the
// built binary share, and its checker: what was acknowledged must be there afterwards, byte for
// byte and at the offset that was told.
package history

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Clients makes a client of the cluster under test; with addrs, of those nodes alone.
type Clients func(addrs []string, opts ...kgo.Opt) *kgo.Client

// place is where a record was acknowledged.
type place struct {
	topic     string
	partition int32
	offset    int64
}

// Workload produces unique values, commits offsets and creates topics, and
// remembers what was acknowledged. What was not may or may not be there.
type Workload struct {
	Run     string // distinguishes values, topics and groups of this run
	Clients Clients
	// Pace is a pause after each operation; 0 for none. In fake time it must not be 0.
	Pace time.Duration
	// TopicPace is the least pause after each topic that is created.
	TopicPace  time.Duration
	Topics     int    // data topics; 0 stands for 2, or one of each kind
	Kinds      []Kind // of the data topics, in turn; none stands for the zero Kind
	Partitions int32  // of each; 0 stands for 6
	// FlushWithin is how long it may take at the most until records with Kind.Caching are flushed.
	FlushWithin time.Duration
	// Tails is how many consumers follow all partitions, Members how many read them as a group and commit by hand.
	Tails, Members int
	// PollOffsets adds clients that commit and poll an offset, and checks that it never goes back.
	PollOffsets bool
	// Transactions adds workers that copy records and offsets in transactions. They need three nodes.
	Transactions bool
	// Groups adds groups of both protocols with unreliable members. The nodes need WithGroupProperties.
	Groups bool
	// Queue adds a share group with unreliable consumers. It needs three nodes with WithGroupProperties, and
	// DrainQueue before the load ends.
	Queue bool
	// QueueWaits gives that group a backoff and a delay.
	QueueWaits bool
	// Registry adds clients of the schema registry, and a topic that validates its records. It needs three nodes with
	// RegistryListener.
	Registry *Registry
	// Table adds a writer that overwrites and deletes the keys of a compacted topic, for CheckRestored.
	Table bool

	serial atomic.Int64

	outages outages
	trims   trims
	kindOf  map[string]Kind // guarded by the mutex of outages

	mu      sync.Mutex
	topics  []string
	acked   map[place]ack
	commits map[string]map[int32]int64 // topic -> partition -> highest acknowledged commit
	created map[string]kadm.TopicID
	deleted map[kadm.TopicID]string
	twice   [][2]ack // records that were acknowledged at the same place
	cut     bool     // see Cut
	coldErr error    // see readCold

	commitAcks []commitAck // guarded by mu
	table      table

	observed *observed
	offsets  *offsetHistory
	txns     atomic.Pointer[txnWorkload]
	groups   atomic.Pointer[groupWorkload]
	shares   atomic.Pointer[shareWorkload]
	schemas  atomic.Pointer[registryWorkload]
}

// ack is a record that was acknowledged.
type ack struct {
	place
	value    string
	all      bool // with acks=all
	sent, at time.Time
}

func (w *Workload) group() string { return "group-" + w.Run }

// Load runs until ctx ends: producers with acks=all, idempotent and not, and with acks=1, consumers, a committer, and one that creates and deletes
// topics.
func (w *Workload) Load(ctx context.Context) {
	w.told(func() {
		w.acked, w.commits, w.created = map[place]ack{}, map[string]map[int32]int64{}, map[string]kadm.TopicID{}
		w.deleted = map[kadm.TopicID]string{}
	})
	w.kindOf = map[string]Kind{}
	w.trims.asked, w.trims.done = map[partition]int64{}, map[partition]int64{}
	w.observed, w.offsets = newObserved(), newOffsetHistory()
	k := w.Clients(nil)
	defer k.Close()
	adm := kadm.NewClient(k)
	if len(w.Kinds) == 0 {
		w.Kinds = []Kind{{}}
	}
	if w.Topics == 0 {
		w.Topics = max(2, len(w.Kinds))
	}
	if w.Partitions == 0 {
		w.Partitions = 6
	}
	for len(w.topics) < w.Topics && ctx.Err() == nil {
		kind := w.Kinds[len(w.topics)%len(w.Kinds)]
		topic := fmt.Sprintf("data-%s-%d-%s", w.Run, w.serial.Add(1), kind)
		if r, err := adm.CreateTopic(ctx, w.Partitions, kind.factor(), kind.configs(), topic); err == nil {
			w.outages.mu.Lock()
			w.kindOf[topic] = kind
			w.outages.mu.Unlock()
			w.told(func() {
				w.created[topic] = r.ID
				w.topics = append(w.topics, topic)
			})
		}
	}
	if ctx.Err() != nil {
		return
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	for i := range 4 {
		wg.Go(func() { w.produce(ctx, i) })
	}
	for i := range w.Tails {
		wg.Go(func() { w.tail(ctx, i) })
	}
	for i := range w.Members {
		wg.Go(func() { w.member(ctx, i) })
	}
	wg.Go(func() { w.commit(ctx, adm) })
	if w.PollOffsets {
		wg.Go(func() { w.commitAndPoll(ctx) })
	}
	if w.Transactions {
		w.txns.Store(newTxnWorkload(w))
		wg.Go(func() { w.txns.Load().run(ctx) })
	}
	if w.Groups {
		w.groups.Store(newGroupWorkload(w))
		wg.Go(func() { w.groups.Load().run(ctx) })
	}
	if w.Queue {
		w.shares.Store(newShareWorkload(ctx, w))
		wg.Go(func() { w.shares.Load().run(ctx) })
	}
	if w.Registry != nil {
		w.schemas.Store(newRegistryWorkload(w))
		wg.Go(func() { w.schemas.Load().run(ctx) })
	}
	if w.Table {
		wg.Go(func() { w.writeTable(ctx) })
	}
	wg.Go(func() { w.create(ctx, k) })
	if w.tiered() {
		wg.Go(func() { w.churnTiered(ctx, k) })
		wg.Go(func() { w.readCold(ctx) })
	}
	if slices.ContainsFunc(w.Kinds, func(k Kind) bool { return k.Trims }) {
		wg.Go(func() { w.trim(ctx, adm) })
	}
}

func (w *Workload) produce(ctx context.Context, i int) {
	opts := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner())}
	all := i < 3
	if i == 2 {
		opts = append(opts, kgo.DisableIdempotentWrite())
	} else if !all {
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	}
	k := w.Clients(nil, opts...)
	defer k.Close()
	// The client asks for its producer id while it holds a mutex, and every broker it produces to waits on that
	// mutex: in a synctest bubble the clock would stand still. So nothing is produced before the id is there.
	for ctx.Err() == nil {
		if _, _, err := k.ProducerID(ctx); err == nil {
			break
		}
		w.pause(ctx, 20*time.Millisecond)
	}
	for ctx.Err() == nil {
		value := fmt.Sprintf("%s|%d|%d|", w.Run, i, w.serial.Add(1))
		filler := make([]byte, rand.IntN(2000))
		for j := range filler {
			filler[j] = 'a' + value[j%len(value)]%26
		}
		value += string(filler)
		sent := time.Now()
		r := &kgo.Record{Topic: w.topics[rand.IntN(len(w.topics))], Partition: rand.Int32N(w.Partitions), Value: []byte(value)}
		k.Produce(ctx, r, func(r *kgo.Record, err error) {
			if err == nil {
				w.told(func() {
					w.acknowledged(ack{place: place{r.Topic, r.Partition, r.Offset}, value: value, all: all, sent: sent, at: time.Now()})
				})
			}
		})
		w.pause(ctx, w.Pace)
	}
}

// Cut is the moment at which the power goes: acknowledgements that come later
// are nobody's promise. A machine without power sends none, but the nodes of a
// test run on for a moment, on a disk that is being taken from under them.
func (w *Workload) Cut() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cut = true
}

// Works reports whether a record and a commit have been acknowledged: a fault before that would show nothing.
func (w *Workload) Works() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acked) > 0 && len(w.commits) > 0
}

// told notes an acknowledgement.
func (w *Workload) told(note func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.cut {
		note()
	}
}

// Written tells of a record of a data topic that another producer has sent at some moment, and that was acknowledged with acks=all.
func (w *Workload) Written(r *kgo.Record, sent time.Time) {
	w.told(func() {
		w.acknowledged(ack{place: place{r.Topic, r.Partition, r.Offset}, value: string(r.Value), all: true, sent: sent, at: time.Now()})
	})
}

// acknowledged is called by told.
func (w *Workload) acknowledged(a ack) {
	if other, ok := w.acked[a.place]; ok {
		w.twice = append(w.twice, [2]ack{other, a})
		if other.all && !a.all {
			return // the other one has to stay
		}
	}
	w.acked[a.place] = a
}

// mayBeLost reports whether an acknowledged record may be missing.
func (w *Workload) mayBeLost(a *ack) bool {
	k, _ := w.kind(a.topic)
	return !a.all && k.shared() || w.excused(k, a.sent, a.at)
}

// Silent returns the partitions of the data topics that have acknowledged no record with acks=all that was sent between two moments.
func (w *Workload) Silent(from, to time.Time) (partitions []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	spoke := map[partition]bool{}
	for _, a := range w.acked {
		if a.all && a.sent.After(from) && a.sent.Before(to) {
			spoke[partition{a.topic, a.partition}] = true
		}
	}
	for _, topic := range w.topics {
		for i := range w.Partitions {
			if !spoke[partition{topic, i}] {
				partitions = append(partitions, fmt.Sprintf("%s-%d", topic, i))
			}
		}
	}
	return partitions
}

// DataTopics returns the names of the data topics.
func (w *Workload) DataTopics() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.topics)
}

func (w *Workload) commit(ctx context.Context, adm *kadm.Client) {
	for at := int64(1); ctx.Err() == nil; at++ {
		topic, partition := w.topics[int(at)%len(w.topics)], int32(at)%w.Partitions
		var offsets kadm.Offsets
		offsets.Add(kadm.Offset{Topic: topic, Partition: partition, At: at, LeaderEpoch: -1})
		resp, err := adm.CommitOffsets(ctx, w.group(), offsets)
		if err == nil && resp.Error() == nil {
			w.told(func() {
				if w.commits[topic] == nil {
					w.commits[topic] = map[int32]int64{}
				}
				w.commits[topic][partition] = at
				w.commitAcks = append(w.commitAcks, commitAck{place{topic, partition, at}, time.Now()})
			})
		}
		w.pause(ctx, w.Pace)
	}
}

func (w *Workload) pause(ctx context.Context, d time.Duration) {
	if d == 0 {
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// Summary is what a check found.
type Summary struct {
	Acked, Found, Lost int            // records acknowledged, read back, acknowledged and not read back
	Excused            int            // records that are missing and may be: those with acks=1 where another replica took over, or not flushed where they did not have to be
	Seen, Starts       int            // records that consumers saw while it ran; partitions that members of the group began to read
	Late               int            // records that were appended during the check
	Commits, Topics    int            // partitions with acknowledged commits; acknowledged topics
	Polls              int            // responses to polls of a committed offset
	Transactions       TxnEvents      // nil without Workload.Transactions
	Groups             GroupEvents    // nil without Workload.Groups
	Queue              ShareEvents    // nil without Workload.Queue
	Registry           RegistryEvents // nil without Workload.Registry
	Wrong              []string       // what must not be, in words; the first ones of each kind
}

// String is one line.
func (s *Summary) String() string {
	line := fmt.Sprintf("%d acknowledged records of %d found, %d lost, and %d that may be; %d seen by consumers, %d late, %d starts of members; %d commits, %d polls and %d topics checked", s.Acked, s.Found, s.Lost, s.Excused, s.Seen, s.Late, s.Starts, s.Commits, s.Polls, s.Topics)
	if s.Transactions != nil {
		line += "; " + s.Transactions.String()
	}
	if s.Groups != nil {
		line += "; " + s.Groups.String()
	}
	if s.Queue != nil {
		line += "; " + s.Queue.String()
	}
	if s.Registry != nil {
		line += "; " + s.Registry.String()
	}
	return line
}

const wrongLimit = 20

func (s *Summary) wrong(format string, args ...any) {
	if len(s.Wrong) < wrongLimit {
		s.Wrong = append(s.Wrong, fmt.Sprintf(format, args...))
	}
}

// Check reads everything back from a healed cluster, whose nodes are at addrs.
// An error says that it could not be read: no finding, unless it lasts.
func (w *Workload) Check(ctx context.Context, addrs []string) (*Summary, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := &Summary{Acked: len(w.acked), Topics: len(w.created)}
	found, ends, err := w.readBack(ctx, s)
	if err != nil {
		return s, err
	}
	for _, two := range w.twice {
		if !w.mayBeLost(&two[0]) && !w.mayBeLost(&two[1]) {
			s.wrong("%v was acknowledged for %.40q and for %.40q", two[0].place, two[0].value, two[1].value)
		}
	}
	w.checkEnds(s, ends)
	if w.Members > 0 {
		w.finish(ctx, s, ends)
	}
	w.checkObserved(s, found, ends)
	for p, a := range w.acked {
		got, ok := found[p]
		switch {
		case ok && got == a.value, !ok && p.offset < w.trims.asked[partition{p.topic, p.partition}]:
		case w.mayBeLost(&a):
			s.Excused++
		default:
			s.Lost++
			s.wrong("acknowledged at %v: %.60q, all=%v, at %s; there now: %.60q", p, a.value, a.all, a.at.Format("05.000"), got)
		}
	}
	w.checkOrder(s)
	if w.coldErr != nil {
		s.wrong("%v", w.coldErr)
	}
	if err := w.checkCommits(ctx, s); err != nil {
		return s, err
	}
	if err := w.checkPolls(ctx, s); err != nil {
		return s, err
	}
	if x := w.txns.Load(); x != nil {
		if err := x.check(ctx, s); err != nil {
			return s, err
		}
	}
	if x := w.groups.Load(); x != nil {
		if err := x.check(ctx, s); err != nil {
			return s, err
		}
	}
	if x := w.shares.Load(); x != nil {
		if err := x.check(ctx, s); err != nil {
			return s, err
		}
	}
	if x := w.schemas.Load(); x != nil {
		if err := x.check(ctx, s); err != nil {
			return s, err
		}
	}
	return s, w.checkTopics(ctx, s, addrs)
}

// checkOrder checks that a record which was sent after the acknowledgement of another one is behind it.
func (w *Workload) checkOrder(s *Summary) {
	sent := map[partition][]ack{}
	for _, a := range w.acked {
		if !w.mayBeLost(&a) && !w.Lossy(a.topic) {
			p := partition{a.topic, a.partition}
			sent[p] = append(sent[p], a)
		}
	}
	for p, all := range sent {
		told := slices.Clone(all)
		slices.SortFunc(all, func(a, b ack) int { return a.sent.Compare(b.sent) })
		slices.SortFunc(told, func(a, b ack) int { return a.at.Compare(b.at) })
		highest := int64(-1) // that was acknowledged before the next one was sent
		for _, a := range all {
			for ; len(told) > 0 && told[0].at.Before(a.sent); told = told[1:] {
				highest = max(highest, told[0].offset)
			}
			if a.offset <= highest {
				s.wrong("%s-%d: a record got offset %d, and was sent after offset %d had been acknowledged", p.topic, p.index, a.offset, highest)
			}
		}
	}
}

func (w *Workload) readBack(ctx context.Context, s *Summary) (map[place]string, map[partition]int64, error) {
	if len(w.topics) == 0 {
		return nil, nil, nil
	}
	k := w.Clients(nil, kgo.ConsumeTopics(w.topics...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer k.Close()
	adm := kadm.NewClient(k)
	ends, err := adm.ListEndOffsets(ctx, w.topics...)
	// A broker may be fenced for a moment yet, when everything has just started at once.
	for ; err != nil || ends.Error() != nil; ends, err = adm.ListEndOffsets(ctx, w.topics...) {
		if ctx.Err() == nil {
			w.pause(ctx, 50*time.Millisecond)
			continue
		}
		if err == nil {
			err = ends.Error()
		}
		return nil, nil, fmt.Errorf("end offsets: %w", err)
	}
	starts, err := adm.ListStartOffsets(ctx, w.topics...)
	if err == nil {
		err = starts.Error()
	}
	if err != nil {
		return nil, nil, fmt.Errorf("start offsets: %w", err)
	}
	at, from := map[partition]int64{}, map[partition]int64{}
	ends.Each(func(o kadm.ListedOffset) { at[partition{o.Topic, o.Partition}] = o.Offset })
	starts.Each(func(o kadm.ListedOffset) { from[partition{o.Topic, o.Partition}] = o.Offset })
	want := w.checkStarts(s, from, at)
	found := map[place]string{}
	values := map[string]place{}
	last := map[string]int64{} // serial of each producer's last record in a partition
	for len(found) < want {
		fs := k.PollFetches(ctx)
		if err := fs.Err(); err != nil {
			return nil, nil, fmt.Errorf("read back %d of %d records: %w", len(found), want, err)
		}
		fs.EachRecord(func(r *kgo.Record) {
			p := place{r.Topic, r.Partition, r.Offset}
			if r.Offset >= at[partition{r.Topic, r.Partition}] {
				return // a late one, see checkObserved
			}
			if _, ok := found[p]; ok {
				s.wrong("%v was read twice", p)
			}
			found[p] = string(r.Value)
			if other, ok := values[string(r.Value)]; ok && r.ProducerID >= 0 && !w.Lossy(r.Topic) {
				s.wrong("%.60q of an idempotent producer is there twice: %v, %v", r.Value, other, p)
			}
			values[string(r.Value)] = p
			if producer, serial, ok := origin(r); ok && !w.Lossy(r.Topic) {
				key := fmt.Sprintf("%s of %s-%d", producer, r.Topic, r.Partition)
				if serial < last[key] {
					s.wrong("producer %s: %v holds record %d, and one before it holds %d", key, p, serial, last[key])
				}
				last[key] = max(last[key], serial)
			}
		})
	}
	s.Found = len(found)
	return found, at, nil
}

// origin returns who has sent a record as an idempotent producer, and its number: a producer sends rising ones.
func origin(r *kgo.Record) (producer string, serial int64, ok bool) {
	parts := strings.SplitN(string(r.Value), "|", 4)
	if r.ProducerID < 0 || len(parts) < 4 {
		return "", 0, false
	}
	serial, err := strconv.ParseInt(parts[2], 10, 64)
	return parts[1], serial, err == nil
}

func (w *Workload) checkCommits(ctx context.Context, s *Summary) error {
	if len(w.commits) == 0 {
		return nil
	}
	offsets, err := w.fetchOffsets(ctx, w.group())
	if err != nil {
		return err
	}
	for topic, parts := range w.commits {
		for p, at := range parts {
			s.Commits++
			if got, ok := offsets.Lookup(topic, p); !ok || got.At < at {
				s.wrong("commit %d of %s-%d was acknowledged; there now: %d", at, topic, p, got.At)
			}
		}
	}
	return nil
}
