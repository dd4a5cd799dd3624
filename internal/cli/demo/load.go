package demo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/cli/records"
	"github.com/chronik-stream/chronik/internal/client"
)

const (
	maxInFlight = 100                   // records of a partition that wait for an acknowledgement
	burstSize   = 10                    // records of a partition written at once
	burstPause  = 10 * time.Millisecond // between bursts
)

// load writes and reads records of the demo. The writer has a goroutine for each partition, so that a partition that waits for its node
// does not delay others. Two members of a consumer group have a goroutine each. The callbacks of the client library note the
// acknowledged records.
type load struct {
	writer  *kgo.Client
	readers []*kgo.Client
	parts   [partitions]partition

	commits     atomic.Int64       // that the group has made
	stopWriting context.CancelFunc // stops new records; those in flight are still acknowledged
	stopReading context.CancelFunc
	writing     sync.WaitGroup
	reading     sync.WaitGroup

	mu     sync.Mutex
	failed error
}

// partition is one partition: its records are numbered from 0.
type partition struct {
	mu     sync.Mutex
	acked  []bool        // by number
	count  int           // of those that are true
	read   []bool        // by the group
	last   time.Time     // of the last acknowledgement
	pause  time.Duration // the longest between two, since beginPause
	window chan struct{}
}

// recordValue is the content of a record, which its place in the order gives.
func recordValue(partition int32, number int) string {
	return fmt.Sprintf("partition %d record %d %s", partition, number, strings.Repeat(strconv.Itoa((int(partition)+number)%10), 64))
}

// startLoad starts writer and readers.
func startLoad(ctx context.Context, addrs []string) (*load, error) {
	l := &load{}
	var err error
	if l.writer, err = kgo.NewClient(clientOptions(addrs,
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()))...); err != nil {
		return nil, err
	}
	for range 2 {
		r, err := kgo.NewClient(clientOptions(addrs,
			kgo.ConsumerGroup(groupName), kgo.ConsumeTopics(topicName), kgo.DisableAutoCommit(), kgo.FetchMaxWait(250*time.Millisecond))...)
		if err != nil {
			l.close()
			return nil, err
		}
		l.readers = append(l.readers, r)
	}
	writing, stopWriting := context.WithCancel(ctx)
	reading, stopReading := context.WithCancel(ctx)
	l.stopWriting, l.stopReading = stopWriting, stopReading
	for i := range l.parts {
		l.parts[i].window = make(chan struct{}, maxInFlight)
		l.writing.Go(func() { l.write(writing, int32(i)) })
	}
	for _, r := range l.readers {
		l.reading.Go(func() { l.readGroup(reading, r) })
	}
	return l, nil
}

func clientOptions(addrs []string, more ...kgo.Opt) []kgo.Opt {
	return append([]kgo.Opt{
		kgo.SeedBrokers(addrs...), kgo.ClientID("chronik-demo"), kgo.MetadataMinAge(100 * time.Millisecond), kgo.DialTimeout(time.Second),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }), // as in Java's client; the library waits 250 ms, and then 500
	}, more...)
}

// close ends everything at once.
func (l *load) close() {
	if l.stopWriting != nil {
		l.stopWriting()
		l.stopReading()
	}
	l.writer.Close() // records in flight fail
	l.writing.Wait()
	l.reading.Wait()
	for _, r := range l.readers {
		r.Close()
	}
}

func (l *load) fail(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failed == nil {
		l.failed = err
	}
}

func (l *load) failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failed
}

// write fills one partition until ctx ends.
func (l *load) write(ctx context.Context, p int32) {
	part := &l.parts[p]
	tick := time.NewTicker(burstPause)
	defer tick.Stop()
	for number := 0; ; {
		for range burstSize {
			select {
			case part.window <- struct{}{}:
			case <-ctx.Done():
				return
			}
			part.begin()
			n := number
			number++
			record := &kgo.Record{Topic: topicName, Partition: p, Value: []byte(recordValue(p, n))}
			// Not ctx: records in flight are finished, so that it is known in the end which were acknowledged.
			l.writer.Produce(context.WithoutCancel(ctx), record, func(_ *kgo.Record, err error) {
				switch {
				case err == nil:
					part.ack(n)
				case !errors.Is(err, kgo.ErrClientClosed):
					l.fail(fmt.Errorf("record %d of partition %d was rejected: %s", n, p, client.ErrorText(err, "")))
				}
				<-part.window
			})
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (p *partition) begin() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.acked, p.read = append(p.acked, false), append(p.read, false)
}

func (p *partition) ack(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.acked[n] = true
	p.count++
	now := time.Now()
	p.pause, p.last = max(p.pause, now.Sub(p.last)), now
}

// readGroup reads as a member of the group and commits, until ctx ends.
func (l *load) readGroup(ctx context.Context, r *kgo.Client) {
	for ctx.Err() == nil {
		fetches := r.PollFetches(ctx)
		fetches.EachRecord(func(rec *kgo.Record) {
			n, err := recordNumber(rec)
			if err != nil {
				l.fail(fmt.Errorf("the group read a record that was never produced: %w", err))
				return
			}
			part := &l.parts[rec.Partition]
			part.mu.Lock()
			part.read[n] = true
			part.mu.Unlock()
		})
		if ctx.Err() == nil && fetches.NumRecords() > 0 {
			// An error is no failure: a rebalance or a coordinator that is away; the next commit covers this one.
			commit, cancel := context.WithTimeout(ctx, time.Second)
			if r.CommitUncommittedOffsets(commit) == nil {
				l.commits.Add(1)
			}
			cancel()
		}
	}
}

// recordNumber returns a record's number after comparing all of its content.
func recordNumber(r *kgo.Record) (int, error) {
	words := strings.Split(string(r.Value), " ")
	n := -1
	if len(words) == 5 {
		n, _ = strconv.Atoi(words[3])
	}
	if n < 0 || string(r.Value) != recordValue(r.Partition, n) {
		return 0, fmt.Errorf("offset %d of partition %d holds %q", r.Offset, r.Partition, r.Value)
	}
	return n, nil
}

// counts returns how many records are acknowledged, and how many of these the group has read.
func (l *load) counts() (acked, read int) {
	for i := range l.parts {
		p := &l.parts[i]
		p.mu.Lock()
		acked += p.count
		for n := range p.read {
			if p.read[n] && p.acked[n] {
				read++
			}
		}
		p.mu.Unlock()
	}
	return acked, read
}

// unreadByGroup returns how many acknowledged records the group has not read.
func (l *load) unreadByGroup() int {
	acked, read := l.counts()
	return acked - read
}

// acked returns the number of acknowledged records by partition.
func (l *load) acked() (counts [partitions]int) {
	for i := range l.parts {
		l.parts[i].mu.Lock()
		counts[i] = l.parts[i].count
		l.parts[i].mu.Unlock()
	}
	return counts
}

// beginPause begins to measure how long a partition goes without an acknowledgement, and returns the acknowledged records.
func (l *load) beginPause() (counts [partitions]int) {
	for i := range l.parts {
		p := &l.parts[i]
		p.mu.Lock()
		p.pause, counts[i] = 0, p.count
		p.mu.Unlock()
	}
	return counts
}

// longestPause returns the longest time that a partition has gone without an acknowledgement.
func (l *load) longestPause() (longest time.Duration) {
	for i := range l.parts {
		p := &l.parts[i]
		p.mu.Lock()
		longest = max(longest, p.pause)
		p.mu.Unlock()
	}
	return longest
}

// progressed reports whether every partition has taken records since before: more than were in flight then.
func (l *load) progressed(before [partitions]int) bool {
	for i, count := range l.acked() {
		if count <= before[i]+maxInFlight {
			return false
		}
	}
	return true
}

// readOn reports whether the group has read a record of every partition that was written since before.
func (l *load) readOn(before [partitions]int) bool {
	for i := range l.parts {
		p := &l.parts[i]
		p.mu.Lock()
		next := before[i] + maxInFlight
		read := next < len(p.read) && slices.Contains(p.read[next:], true)
		p.mu.Unlock()
		if !read {
			return false
		}
	}
	return true
}

// finish stops the writer, waits for records in flight, and returns how many records were acknowledged.
func (l *load) finish(ctx context.Context) (int, error) {
	l.stopWriting()
	l.writing.Wait()
	if err := l.writer.Flush(ctx); err != nil {
		return 0, fmt.Errorf("in-flight records were not acknowledged: %w", err)
	}
	acked, _ := l.counts()
	return acked, l.failure()
}

// commit ends the readers, commits their offsets, and checks that they have read all records.
func (l *load) commit(ctx context.Context) error {
	l.stopReading()
	l.reading.Wait()
	for _, r := range l.readers {
		if err := r.CommitUncommittedOffsets(ctx); err != nil {
			return fmt.Errorf("the group cannot commit: %s", client.ErrorText(err, ""))
		}
	}
	committed, err := kadm.NewClient(l.writer).FetchOffsets(ctx, groupName)
	if err == nil {
		err = committed.Error()
	}
	if err != nil {
		return fmt.Errorf("cannot fetch the group's offsets: %s", client.ErrorText(err, ""))
	}
	for i := range l.parts {
		o, ok := committed.Lookup(topicName, int32(i))
		if want := int64(l.parts[i].count); !ok || o.At != want {
			return fmt.Errorf("the group has committed offset %d of partition %d, not %d", o.At, i, want)
		}
	}
	return nil
}

// readBack reads the topic from start to end with a client of its own, and compares it with the acknowledged records.
func readBack(ctx context.Context, cl *kgo.Client, addrs []string, l *load) (int, error) {
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, topicName)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return 0, fmt.Errorf("cannot list the end offsets: %s", client.ErrorText(err, ""))
	}
	t := records.NewProgress(ends)
	from := map[int32]kgo.Offset{}
	for i := range int32(partitions) {
		t.Begin(topicName, i, 0)
		from[i] = kgo.NewOffset().At(0)
	}
	t.Assign(nil)
	reader, err := kgo.NewClient(clientOptions(addrs, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topicName: from}))...)
	if err != nil {
		return 0, err
	}
	defer reader.Close()
	var next [partitions]int // the number that comes next
	found := 0
	for !t.AtEnd() {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			return 0, fmt.Errorf("cannot read the topic back: %w", err)
		}
		for iter := fetches.RecordIter(); !iter.Done(); {
			r := iter.Next()
			t.Advance(r.Topic, r.Partition, r.Offset)
			n, err := recordNumber(r)
			if err != nil {
				return 0, fmt.Errorf("the log contains a record that was never produced: %w", err)
			}
			if n != next[r.Partition] {
				return 0, fmt.Errorf("partition %d holds record %d at offset %d, instead of record %d: a record is lost, duplicated or out of order", r.Partition, n, r.Offset, next[r.Partition])
			}
			next[r.Partition]++
			found++
		}
	}
	for i, count := range l.acked() {
		if next[i] < count {
			return 0, fmt.Errorf("partition %d holds %d records, but %d were acknowledged: %d are lost", i, next[i], count, count-next[i])
		}
	}
	return found, nil
}
