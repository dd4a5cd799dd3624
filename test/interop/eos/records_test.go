//go:build eos && linux

package eos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

func newClient(t *testing.T, cluster *proctest.Cluster, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(opts,
		kgo.SeedBrokers(cluster.Bootstrap()...), kgo.DisableClientMetrics(), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func createTopic(t *testing.T, cluster *proctest.Cluster, topic string) {
	t.Helper()
	admin := kadm.NewClient(newClient(t, cluster))
	if _, err := admin.CreateTopic(t.Context(), partitions, int16(len(cluster.Nodes)), nil, topic); err != nil {
		t.Fatal(err)
	}
}

// toTopic creates the topic "input" and returns a function that writes a number to it.
func toTopic(t *testing.T, cluster *proctest.Cluster) func(int) {
	createTopic(t, cluster, "input")
	client := newClient(t, cluster, kgo.DefaultProduceTopic("input"), kgo.UnknownTopicRetries(-1))
	return func(n int) {
		number := strconv.Itoa(n)
		client.Produce(t.Context(), kgo.KeyStringRecord(number, number), func(_ *kgo.Record, err error) {
			if err != nil && t.Context().Err() == nil {
				t.Errorf("produce input %d: %v", n, err)
			}
		})
	}
}

// toFile creates a file and returns a function that appends a number to it as a line.
func toFile(t *testing.T, path string) func(int) {
	file, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return func(n int) {
		if _, err := fmt.Fprintln(file, n); err != nil {
			t.Error(err)
		}
	}
}

// feeder writes the numbers from 0 upward, about 200 per second.
type feeder struct {
	written atomic.Int64
	cancel  context.CancelFunc
	wg      sync.WaitGroup
}

func startFeeder(t *testing.T, write func(int)) *feeder {
	ctx, cancel := context.WithCancel(t.Context())
	f := &feeder{cancel: cancel}
	f.wg.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
			write(f.count())
			f.written.Add(1)
		}
	})
	t.Cleanup(func() { f.stop() })
	return f
}

func (f *feeder) count() int { return int(f.written.Load()) }

// stop returns the final count.
func (f *feeder) stop() int {
	f.cancel()
	f.wg.Wait()
	return f.count()
}

// reader consumes an output topic, whose values start with the number of their input.
type reader struct {
	mu       sync.Mutex
	records  []*kgo.Record
	seen     map[int]bool
	missing  int             // the lowest number that was not seen
	position map[int32]int64 // the next offset of each partition
}

func startReader(t *testing.T, cluster *proctest.Cluster, topic string, level kgo.IsolationLevel) *reader {
	// A partition ends with a marker, so only a consumer that keeps markers sees its last offset.
	client := newClient(t, cluster, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(level), kgo.KeepControlRecords(),
		kgo.FetchMaxWait(500*time.Millisecond))
	r := &reader{seen: map[int]bool{}, position: map[int32]int64{}}
	var wg sync.WaitGroup
	wg.Go(func() {
		for t.Context().Err() == nil {
			fetches := client.PollFetches(t.Context())
			fetches.EachError(func(_ string, partition int32, err error) {
				// Connection errors are expected while nodes are down.
				var loss *kgo.ErrDataLoss
				var code *kerr.Error
				if errors.As(err, &loss) || errors.As(err, &code) && !code.Retriable {
					t.Errorf("consume %s-%d: %v", topic, partition, err)
				}
			})
			for record := range fetches.RecordsAll() {
				if err := r.add(record); err != nil {
					t.Errorf("%s-%d at offset %d: %v", topic, record.Partition, record.Offset, err)
				}
			}
		}
	})
	t.Cleanup(wg.Wait)
	return r
}

func (r *reader) add(record *kgo.Record) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.position[record.Partition] = record.Offset + 1
	if record.Attrs.IsControl() {
		return nil
	}
	if !record.Attrs.IsTransactional() {
		return errors.New("the record is not transactional")
	}
	number, _, _ := strings.Cut(string(record.Value), " ")
	n, err := strconv.Atoi(number)
	if err != nil {
		return err
	}
	r.records = append(r.records, record)
	r.seen[n] = true
	for r.seen[r.missing] {
		r.missing++
	}
	return nil
}

func (r *reader) all() []*kgo.Record {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.records)
}

// repeated counts the records whose number was seen before. With read_uncommitted, these prove that a fault
// made the application process inputs again.
func (r *reader) repeated() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.records) - len(r.seen)
}

// covers returns an error unless all numbers below n were seen.
func (r *reader) covers(n int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.missing < n {
		return fmt.Errorf("input %d of %d is missing after %d records", r.missing, n, len(r.records))
	}
	return nil
}

// reached returns an error unless every partition was read up to its end offset.
func (r *reader) reached(ends kadm.ListedOffsets) (err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ends.Each(func(end kadm.ListedOffset) {
		if at := r.position[end.Partition]; at < end.Offset {
			err = fmt.Errorf("partition %d is at offset %d of %d", end.Partition, at, end.Offset)
		}
	})
	return err
}
