package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

const (
	untiered = "segment.bytes=67108864"
	tiered   = untiered + ",remote.storage.enable=true,local.retention.ms=2000"

	storeLatency = 50 * time.Millisecond
	// warmUps is how often Kafka reads the topic before it is measured.
	warmUps = 3
)

func (b *bench) write(ctx context.Context, broker *rig.Broker, topic, settings string) (cost, error) {
	load := "-topic " + topic + " -partitions 8 -producers 8 -size 1024 "
	// The raw engine does not retry, so a real client first waits for every leader.
	if _, err := b.rig.Load(ctx, broker, strings.Fields(load+"-recreate -count 8 -topic-configs "+settings)...); err != nil {
		return cost{}, err
	}
	res, err := b.rig.Load(ctx, broker, strings.Fields(fmt.Sprint(load, "-engine raw -batch-bytes 131072 -count ", b.records))...)
	if err != nil {
		return cost{}, err
	}
	return cost{res.Produce.MBPerS, res.CPUPerGB}, nil
}

// fill writes the topic "cold", and waits until only the store has its records.
func (b *bench) fill(ctx context.Context, broker *rig.Broker) error {
	if _, err := b.write(ctx, broker, "cold", tiered); err != nil {
		return err
	}
	client, err := broker.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	for admin := kadm.NewClient(client); ; {
		ends, endErr := admin.ListEndOffsets(ctx, "cold")
		starts, startErr := admin.ListLocalLogStartOffsets(ctx, "cold")
		if err := errors.Join(endErr, startErr, ends.Error(), starts.Error(), rig.Sleep(ctx, time.Second)); err != nil {
			return fmt.Errorf("wait for the uploads of %s: %w", broker.Name, err)
		}
		var local int64
		ends.Each(func(end kadm.ListedOffset) { local += end.Offset - starts["cold"][end.Partition].Offset })
		if local == 0 {
			return nil
		}
	}
}

// coldRead reads the whole topic. It first restarts Chronik, which empties its caches; Kafka caches no records.
func (b *bench) coldRead(ctx context.Context, broker *rig.Broker, latency time.Duration) func() (cost, error) {
	return func() (cost, error) {
		for _, n := range broker.Nodes {
			n.Kill9()
			if err := errors.Join(n.Start(), n.WaitReady(ctx)); err != nil {
				return cost{}, err
			}
		}
		syscall.Sync() // no broker pays for the writes of another
		b.gateway.Delay.Store(int64(latency))
		defer b.gateway.Delay.Store(0)
		res, err := b.rig.Load(ctx, broker, strings.Fields("-engine raw -topic cold -mode consume -size 1024 -count 0 -fetch-bytes 1048576")...)
		if err != nil {
			return cost{}, err
		}
		if res.Consume.Records < int64(b.records)*99/100 { // the producer rounds to whole batches
			return cost{}, fmt.Errorf("%s returned %d of %d records", broker.Name, res.Consume.Records, b.records)
		}
		return cost{float64(res.Consume.WireBytes) / 1e6 / res.Consume.Seconds, res.CPUPerGB}, nil
	}
}

func (b *bench) startKafka(ctx context.Context) (*rig.Kafka, error) {
	plugin, err := os.ReadFile("../../bin/java/tiered/classpath")
	if err != nil {
		return nil, fmt.Errorf("%w; make java fetches Kafka's plugin", err)
	}
	var jar string
	for _, path := range filepath.SplitList(string(plugin)) {
		if strings.HasSuffix(path, "test-fixtures.jar") {
			jar = path
		}
	}
	return b.rig.Kafka(ctx, 1, 0, append([]string{
		"remote.log.storage.system.enable=true",
		"remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
		"remote.log.storage.manager.class.path=" + jar,
		"remote.log.metadata.manager.listener.name=PLAINTEXT",
		"rsm.config.dir=" + filepath.Join(b.rig.Dir, "kafka-store"),
		"rlmm.config.remote.log.metadata.topic.replication.factor=1",
		"rlmm.config.remote.log.metadata.topic.min.isr=1",
		"rlmm.config.remote.log.metadata.topic.num.partitions=1",
	}, promptly...)...)
}

func (b *bench) read(ctx context.Context) error {
	store := filepath.Join(b.rig.Dir, "store")
	if err := os.Mkdir(store, 0o755); err != nil {
		return err
	}
	ours, err := b.rig.Chronik(ctx, append([]string{"remote.storage.url=file://" + store}, promptly...)...)
	if err != nil {
		return err
	}
	defer ours.Stop()
	kafka, err := b.startKafka(ctx)
	if err != nil {
		return err
	}
	defer kafka.Stop()
	for _, broker := range []*rig.Broker{ours, b.onS3, kafka.Broker} {
		if err := b.fill(ctx, broker); err != nil {
			return err
		}
	}
	theirs := b.coldRead(ctx, kafka.Broker, 0)
	if _, err := rig.Interleave(warmUps, theirs); err != nil {
		return err
	}
	costs, err := b.interleave(b.coldRead(ctx, ours, 0), theirs, b.coldRead(ctx, b.onS3, 0), b.coldRead(ctx, b.onS3, storeLatency))
	if err != nil {
		return err
	}
	dir, reference, s3, slow := costs[0], costs[1], costs[2], costs[3]
	b.atLeast(1, "Cold reads from a directory, Chronik / Kafka "+kafka.Version, dir, reference)
	b.report.Limit("Their broker CPU", ratio(dir.cpuPerGB, reference.cpuPerGB, "s/GB"), "below 1", dir.cpuPerGB < reference.cpuPerGB)
	b.atLeast(0.5, "Cold reads over S3, 50 ms per request / no delay", slow, s3)
	b.report.Measure("Cold reads, S3 with 50 ms per request / directory", ratio(slow.mbPerS, dir.mbPerS, "MB/s"))
	return nil
}

func (b *bench) produce(ctx context.Context) error {
	write := func(settings string) func() (cost, error) {
		return func() (cost, error) { return b.write(ctx, b.onS3, "hot", settings) }
	}
	if _, err := write(tiered)(); err != nil { // the store fails while it is in use
		return err
	}
	b.gateway.Delay.Store(int64(time.Hour))
	before := b.gateway.Requests.Load()
	costs, err := b.interleave(write(tiered), write(untiered))
	if err != nil {
		return err
	}
	if b.gateway.Requests.Load() == before {
		return errors.New("no request reached the hanging store; raise -records")
	}
	b.atLeast(0.9, "Produce, tiered with a hanging store / untiered", costs[0], costs[1])
	return nil
}
