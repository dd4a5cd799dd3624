package keyed

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

// background is the other application's load.
var background = load{partitions: 100, rate: 3000}

// probe is an operation whose client waits for the result.
type probe struct {
	name string
	run  func() error
}

// neighbor measures how much the flush linger delays waiting clients beside another application's load.
func (b *bench) neighbor(ctx context.Context) error {
	broker, err := b.Cluster(ctx, nodes)
	if err != nil {
		return err
	}
	defer broker.Stop()
	if err := errors.Join(b.prepare(ctx, trial{broker, oneAtATime}), b.fillWAL(ctx, broker)); err != nil {
		return err
	}
	opts := []kgo.Opt{kgo.DefaultProduceTopic(oneAtATime.topic()), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression())}
	plain, err := broker.Client(opts...)
	if err != nil {
		return err
	}
	defer plain.Close()
	transactional, err := broker.Client(append(opts, kgo.TransactionalID("neighbor"))...)
	if err != nil {
		return err
	}
	defer transactional.Close()
	probes := newProbes(ctx, plain, transactional)
	for _, p := range probes { // creates the internal topics
		if err := p.run(); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	admin := kadm.NewClient(plain)
	withLinger := func(value *string) func() ([]float64, error) {
		return func() ([]float64, error) {
			if err := setLinger(ctx, admin, value); err != nil {
				return nil, err
			}
			return b.probeBesideLoad(ctx, broker, probes)
		}
	}
	results, err := rig.Interleave(b.Rounds, withLinger(nil), withLinger(new("0")))
	if err != nil {
		return err
	}
	for i, p := range probes {
		latency := func(p50s []float64) float64 { return p50s[i] }
		ratio := rig.Ratio{Of: rig.Each(results[0], latency), To: rig.Each(results[1], latency), Unit: "ms"}
		b.ratios = append(b.ratios, namedRatio{"Neighbor's " + p.name + ": p50 relative to no linger", ratio})
	}
	return nil
}

func newProbes(ctx context.Context, plain, transactional *kgo.Client) []probe {
	produce := func(client *kgo.Client) error {
		return client.ProduceSync(ctx, &kgo.Record{Value: make([]byte, recordSize)}).FirstErr()
	}
	var offset int64
	return []probe{
		{"synchronous produce", func() error { return produce(plain) }},
		{"offset commit", func() error {
			offset++
			var offsets kadm.Offsets
			offsets.AddOffset(oneAtATime.topic(), 0, offset, -1)
			return kadm.NewClient(plain).CommitAllOffsets(ctx, "neighbor", offsets)
		}},
		{"one-record transaction", func() error {
			if err := transactional.BeginTransaction(); err != nil {
				return err
			}
			if err := produce(transactional); err != nil {
				return err
			}
			return transactional.EndTransaction(ctx, kgo.TryCommit)
		}},
	}
}

// setLinger sets log.flush.linger.ms on all brokers. Nil restores the default.
func setLinger(ctx context.Context, admin *kadm.Client, value *string) error {
	change := kadm.AlterConfig{Op: kadm.SetConfig, Name: "log.flush.linger.ms", Value: value}
	if value == nil {
		change.Op = kadm.DeleteConfig
	}
	responses, err := admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{change})
	for _, r := range responses {
		err = errors.Join(err, r.Err)
	}
	return err
}

// probeBesideLoad repeats one probe after another beside the background load, and returns their p50 in milliseconds.
func (b *bench) probeBesideLoad(ctx context.Context, broker *rig.Broker, probes []probe) (p50s []float64, err error) {
	loaded := make(chan error, 1)
	go func() {
		_, err := b.Load(ctx, broker, background.args(b.duration+time.Second)...)
		loaded <- err
	}()
	defer func() { err = errors.Join(err, <-loaded) }()
	const rampUp = 2 * time.Second
	if err := rig.Sleep(ctx, rampUp); err != nil {
		return nil, err
	}
	for _, p := range probes {
		var latencies []time.Duration
		for end := time.Now().Add(b.duration / time.Duration(len(probes))); time.Now().Before(end); {
			start := time.Now()
			if err := p.run(); err != nil {
				return nil, fmt.Errorf("%s: %w", p.name, err)
			}
			latencies = append(latencies, time.Since(start))
		}
		p50s = append(p50s, rig.Median(latencies).Seconds()*1000)
	}
	return p50s, nil
}
