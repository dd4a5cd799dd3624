package cutover

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	txnTimeout = 2 * time.Second
	// keys is small, so that the cleaner removes a value soon after it was written.
	keys = 8
)

// outcome is what a producer knows of its transaction.
type outcome int

const (
	committed outcome = iota // or the record is not transactional
	aborted
	unknown
)

// write is an acknowledged record.
type write struct {
	partition  partition
	offset     int64
	key, value string // an empty value is a tombstone
	outcome    outcome
	// transactional records may be aborted by a failover.
	transactional bool
}

// load is the producers of one site, from one cutover to the next.
type load struct {
	site *Site
	name string // also of its group
	pace time.Duration
	stop func()

	sequence  atomic.Int64
	committed atomic.Int64 // the group's acknowledged offset, or -1
	// caughtUp is set when the mirror has finished its first copy. From then on, the metadata of each commit has the
	// number of writes that preceded it.
	caughtUp atomic.Bool

	mu     sync.Mutex
	writes []write
}

func startLoad(site *Site, name string, pace time.Duration) *load {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	l := &load{site: site, name: name, pace: pace, stop: func() { cancel(); running.Wait() }}
	l.committed.Store(-1)
	running.Go(func() { l.run(ctx, l.produce) })
	running.Go(func() { l.run(ctx, l.commitOffsets) })
	for _, id := range []string{"first", "second"} { // the same ids at both sites
		running.Go(func() { l.run(ctx, l.transact, kgo.TransactionalID(id), kgo.TransactionTimeout(txnTimeout)) })
	}
	return l
}

// run gives work a new client each time that it returns, as a supervisor would restart a process.
func (l *load) run(ctx context.Context, work func(context.Context, *kgo.Client), opts ...kgo.Opt) {
	for pause(ctx, rand.N(10*l.pace)) {
		codec := []kgo.CompressionCodec{kgo.NoCompression(), kgo.SnappyCompression()}[rand.IntN(2)]
		k := l.site.Client(append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(codec))...)
		life, exit := context.WithCancel(ctx)
		var closing sync.WaitGroup
		closing.Go(func() { // only Close interrupts a batch that is in flight
			<-life.Done()
			k.Close()
		})
		work(life, k)
		exit()
		closing.Wait()
	}
}

// send writes a record to each of some partitions, and returns those that were acknowledged.
func (l *load) send(ctx context.Context, k *kgo.Client) (acked []write, err error) {
	var records []*kgo.Record
	for range 1 + rand.IntN(3) {
		p := partitions[rand.IntN(len(partitions))]
		value := fmt.Appendf(nil, "%s/%d", l.name, l.sequence.Add(1))
		r := &kgo.Record{Topic: p.topic, Partition: p.index, Key: value, Value: value}
		if p.topic == compacted {
			if r.Key = fmt.Append(nil, rand.IntN(keys)); rand.IntN(5) == 0 {
				r.Value = nil
			}
		}
		records = append(records, r)
	}
	results := k.ProduceSync(ctx, records...)
	for _, result := range results {
		if r := result.Record; result.Err == nil {
			acked = append(acked, write{partition: partition{r.Topic, r.Partition}, offset: r.Offset, key: string(r.Key), value: string(r.Value)})
		}
	}
	return acked, results.FirstErr()
}

func (l *load) record(writes []write) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writes = append(l.writes, writes...)
}

func (l *load) acknowledged() []write {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.writes)
}

func (l *load) produce(ctx context.Context, k *kgo.Client) {
	for err := error(nil); err == nil && pause(ctx, l.pace); {
		var acked []write
		acked, err = l.send(ctx, k)
		l.record(acked)
	}
}

// transact returns at the first error, and sometimes in the middle of a transaction, without cleanup.
func (l *load) transact(ctx context.Context, k *kgo.Client) {
	for k.BeginTransaction() == nil {
		acked, err := l.send(ctx, k)
		result := aborted
		alive := err == nil && pause(ctx, rand.N(8*l.pace)) && rand.IntN(12) > 0
		if alive {
			commit := rand.IntN(4) > 0
			alive = k.EndTransaction(ctx, kgo.TransactionEndTry(commit)) == nil
			switch {
			case commit && alive:
				result = committed
			case commit:
				result = unknown
			}
		}
		for i := range acked {
			acked[i].outcome, acked[i].transactional = result, true
		}
		l.record(acked)
		if !alive || !pause(ctx, 2*l.pace) {
			return
		}
	}
}

// commitOffsets moves a group without members to the end of the first partition.
func (l *load) commitOffsets(ctx context.Context, k *kgo.Client) {
	for pause(ctx, 10*l.pace) {
		writes := l.acknowledged()
		end := end(writes, partitions[0])
		offset := kadm.Offset{Topic: partitions[0].topic, Partition: partitions[0].index, At: end, LeaderEpoch: -1}
		if l.caughtUp.Load() {
			offset.Metadata = strconv.Itoa(len(writes))
		}
		var offsets kadm.Offsets
		offsets.Add(offset)
		if end > 0 && kadm.NewClient(k).CommitAllOffsets(ctx, l.name, offsets) == nil {
			l.committed.Store(end)
		}
	}
}

// end returns the offset after the last of the writes to a partition.
func end(writes []write, p partition) (offset int64) {
	for _, w := range writes {
		if w.partition == p {
			offset = max(offset, w.offset+1)
		}
	}
	return offset
}
