package clients

import (
	"context"
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

type franz struct {
	bootstrap []string
	secure    []kgo.Opt
}

func newFranz(_ *testing.T, bootstrap []string) testClient { return &franz{bootstrap: bootstrap} }

func (f *franz) open(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(append(opts, kgo.SeedBrokers(f.bootstrap...)), f.secure...)...)
}

func (f *franz) createTopic(ctx context.Context, topic string, partitions int) error {
	k, err := f.open()
	if err != nil {
		return err
	}
	defer k.Close()
	_, err = kadm.NewClient(k).CreateTopic(ctx, int32(partitions), 1, nil, topic)
	return err
}

func (f *franz) produce(ctx context.Context, topic string, recs []record, o produceOptions) error {
	codec := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}[o.codec]
	acks := map[int]kgo.Acks{0: kgo.NoAck(), 1: kgo.LeaderAck(), -1: kgo.AllISRAcks()}[o.acks]
	opts := []kgo.Opt{kgo.ProducerBatchCompression(codec), kgo.RequiredAcks(acks)}
	if !o.idempotent {
		opts = append(opts, kgo.DisableIdempotentWrite())
	}
	k, err := f.open(opts...)
	if err != nil {
		return err
	}
	defer k.Close()
	var rs []*kgo.Record
	for _, r := range recs {
		rs = append(rs, &kgo.Record{Topic: topic, Key: []byte(r.key), Value: []byte(r.value)})
	}
	return k.ProduceSync(ctx, rs...).FirstErr()
}

// stream implements streamer. The client is idempotent, and its records have no limit of attempts: the first error is one that a user would see.
func (f *franz) stream(ctx context.Context, topic string, at pace, acked *atomic.Int64) (stop func() error, err error) {
	// By default, franz-go fails its buffered records if a broker that shuts down closes a new connection.
	k, err := f.open(kgo.DefaultProduceTopic(topic), kgo.MaxBufferedRecords(at.ahead), kgo.AlwaysRetryEOF())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	failed := make(chan error, 1)
	go func() {
		defer k.Close()
		var first atomic.Pointer[error]
		for n := int64(0); ctx.Err() == nil && first.Load() == nil; n++ {
			r := streamed(n)
			k.Produce(context.WithoutCancel(ctx), kgo.KeyStringRecord(r.key, r.value), func(_ *kgo.Record, err error) {
				if err == nil {
					acked.Add(1)
				} else {
					first.CompareAndSwap(nil, &err)
				}
			})
			time.Sleep(at.pause)
		}
		err := k.Flush(context.Background())
		if e := first.Load(); e != nil {
			err = *e
		}
		failed <- err
	}()
	return func() error { cancel(); return <-failed }, nil
}

type franzMember struct {
	k      *kgo.Client
	cancel context.CancelFunc
	done   chan struct{}
	first  error // of polls and commits
}

func (m *franzMember) trouble() error { return m.first }

func (f *franz) join(ctx context.Context, group, topic string, got func(record)) (member, error) {
	k, err := f.open(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	m := &franzMember{k: k, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(m.done)
		for ctx.Err() == nil {
			fs := k.PollFetches(ctx)
			fs.EachRecord(func(r *kgo.Record) { got(record{string(r.Key), string(r.Value)}) })
			err := pollError(fs)
			if fs.NumRecords() > 0 { // a commit that fails is made up for by the next, or when leaving
				err = errors.Join(err, m.commit(ctx))
			}
			if m.first == nil && ctx.Err() == nil {
				m.first = err
			}
			k.AllowRebalance()
		}
	}()
	return m, nil
}

// isAbandonedLookup reports whether franz-go has given up its lookup of the coordinator. It does so if it sends FindCoordinator
// to a stopped broker twice in a row, once as a discovered broker and once as a seed. No broker can prevent that.
func isAbandonedLookup(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }

// pollError returns the errors of a poll, except an abandoned lookup, after which the member rejoins by itself.
func pollError(fs kgo.Fetches) (all error) {
	fs.EachError(func(_ string, _ int32, err error) {
		if !errors.As(err, new(*kgo.ErrGroupSession)) || !isAbandonedLookup(err) {
			all = errors.Join(all, err)
		}
	})
	return all
}

// commit repeats an abandoned lookup, but not indefinitely, because all brokers may be stopped.
func (m *franzMember) commit(ctx context.Context) (err error) {
	for range 5 {
		err = m.k.CommitUncommittedOffsets(ctx)
		if !isAbandonedLookup(err) {
			break
		}
	}
	return err
}

func (m *franzMember) leave() error {
	m.cancel()
	<-m.done
	err := m.commit(context.Background())
	m.k.CloseAllowingRebalance()
	return err
}
