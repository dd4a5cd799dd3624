package tiered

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
	"github.com/chronik-stream/chronik/test/harness/kafka"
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
	if _, err := b.Load(ctx, broker, strings.Fields(load+"-recreate -count 8 -topic-configs "+settings)...); err != nil {
		return cost{}, err
	}
	res, err := b.Load(ctx, broker, strings.Fields(fmt.Sprint(load, "-engine raw -batch-bytes 131072 -count ", b.records))...)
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
		b.s3.Delay.Store(int64(latency))
		defer b.s3.Delay.Store(0)
		res, err := b.Load(ctx, broker, strings.Fields("-engine raw -topic cold -mode consume -size 1024 -count 0 -fetch-bytes 1048576")...)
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
	plugin, err := kafka.Jars(kafka.TieredPlugin)
	if err != nil {
		return nil, err
	}
	var jar string
	for _, path := range filepath.SplitList(plugin) {
		if strings.HasSuffix(path, "test-fixtures.jar") {
			jar = path
		}
	}
	return b.Kafka(ctx, 1, 0, append([]string{
		"remote.log.storage.system.enable=true",
		"remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
		"remote.log.storage.manager.class.path=" + jar,
		"remote.log.metadata.manager.listener.name=PLAINTEXT",
		"rsm.config.dir=" + filepath.Join(b.Dir, "kafka-store"),
		"rlmm.config.remote.log.metadata.topic.replication.factor=1",
		"rlmm.config.remote.log.metadata.topic.min.isr=1",
		"rlmm.config.remote.log.metadata.topic.num.partitions=1",
	}, promptly...)...)
}

func (b *bench) read(ctx context.Context) error {
	store := filepath.Join(b.Dir, "store")
	if err := os.Mkdir(store, 0o755); err != nil {
		return err
	}
	ours, err := b.Chronik(ctx, append([]string{"remote.storage.url=file://" + store}, promptly...)...)
	if err != nil {
		return err
	}
	defer ours.Stop()
	peer, err := b.startKafka(ctx)
	if err != nil {
		return err
	}
	defer peer.Stop()
	for _, broker := range []*rig.Broker{ours, b.onS3, peer.Broker} {
		if err := b.fill(ctx, broker); err != nil {
			return err
		}
	}
	theirs := b.coldRead(ctx, peer.Broker, 0)
	if _, err := rig.Interleave(warmUps, theirs); err != nil {
		return err
	}
	costs, err := rig.Interleave(b.Rounds, b.coldRead(ctx, ours, 0), theirs, b.coldRead(ctx, b.onS3, 0), b.coldRead(ctx, b.onS3, storeLatency))
	if err != nil {
		return err
	}
	dir, reference, s3, slow := costs[0], costs[1], costs[2], costs[3]
	cpu := func(c cost) float64 { return c.cpuPerGB }
	b.Report.Ratio("Cold reads from a directory, Chronik / Kafka "+rig.KafkaVersion, throughput(dir, reference))
	b.Report.Ratio("Their broker CPU", rig.Ratio{Of: rig.Each(dir, cpu), To: rig.Each(reference, cpu), Unit: "s/GB"})
	b.Report.Ratio("Cold reads over S3, 50 ms per request / no delay", throughput(slow, s3))
	b.Report.Ratio("Cold reads, S3 with 50 ms per request / directory", throughput(slow, dir))
	return nil
}

func (b *bench) produce(ctx context.Context) error {
	write := func(settings string) func() (cost, error) {
		return func() (cost, error) { return b.write(ctx, b.onS3, "hot", settings) }
	}
	if _, err := write(tiered)(); err != nil { // the store fails while it is in use
		return err
	}
	b.s3.Delay.Store(int64(time.Hour))
	before := b.s3.Requests.Load()
	costs, err := rig.Interleave(b.Rounds, write(tiered), write(untiered))
	if err != nil {
		return err
	}
	if b.s3.Requests.Load() == before {
		return errors.New("no request reached the hanging store; raise -records")
	}
	b.Report.Ratio("Produce, tiered with a hanging store / untiered", throughput(costs[0], costs[1]))
	return nil
}
