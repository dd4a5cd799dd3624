package rig

import (
	"context"
	_ "embed" // the source of the library
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/test/harness/kafka"
)

// Kafka is a cluster of Apache Kafka, whose nodes are both brokers and controllers.
type Kafka struct {
	*Broker
	Cluster *kafka.Cluster

	slow string // while this file exists, flushes take longer
}

// kafkaSettings delete the files of a deleted topic after a second, and look every 100 ms for topics whose
// flush.ms has passed. By default, no topic has one.
var kafkaSettings = []string{
	"log.segment.delete.delay.ms=1000",
	"log.flush.scheduler.interval.ms=100",
	"log.flush.interval.ms=9223372036854775807",
	"offsets.topic.replication.factor=1",
}

// Kafka starts nodes of Apache Kafka with further settings, and waits until they are ready. If flush is not 0,
// every flush after SlowDown takes that much longer.
func (r *Rig) Kafka(ctx context.Context, nodes int, flush time.Duration, settings ...string) (*Kafka, error) {
	config := r.kafkaConfig(nodes, settings)
	slow := filepath.Join(config.Dir, "slow")
	if flush > 0 {
		library, err := slowFlushes(ctx, r.Dir)
		if err != nil {
			return nil, err
		}
		config.Env = []string{"LD_PRELOAD=" + library, "SLOW_WHILE=" + slow, fmt.Sprintf("SLOW_US=%d", flush.Microseconds())}
	}
	cluster, err := kafka.New(config)
	if err != nil {
		return nil, err
	}
	broker, err := boot(ctx, cluster, config.Dir)
	if err != nil {
		return nil, err
	}
	return &Kafka{Broker: broker, Cluster: cluster, slow: slow}, nil
}

func (r *Rig) kafkaConfig(nodes int, settings []string) kafka.Config {
	return kafka.Config{Dir: r.newDir("kafka"), Nodes: nodes, JVM: kafka.ProductionJVM, Settings: slices.Concat(kafkaSettings, settings)}
}

func boot(ctx context.Context, cluster *kafka.Cluster, dir string) (*Broker, error) {
	if err := cluster.Boot(ctx); err != nil {
		return nil, err
	}
	return &Broker{
		Name: "kafka", Addr: strings.Join(cluster.Bootstrap(), ","), dir: dir, data: filepath.Join(dir, "kafka-*", "data"),
		stop: cluster.Kill, pids: func() []int { return running(cluster.Nodes) },
	}, nil
}

// KafkaVersion is the release that Rig.Kafka starts.
const KafkaVersion = kafka.Latest

// FlushEveryRecord sets or removes flush.messages=1 on topics of Kafka.
func FlushEveryRecord(ctx context.Context, admin *kadm.Client, flush bool, topics ...string) error {
	change := kadm.AlterConfig{Op: kadm.DeleteConfig, Name: "flush.messages"}
	if flush {
		change.Op, change.Value = kadm.SetConfig, new("1")
	}
	responses, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{change}, topics...)
	for _, r := range responses {
		err = errors.Join(err, r.Err)
	}
	return errors.Join(err, Sleep(ctx, time.Second)) // brokers apply the change asynchronously
}

// SlowDown makes the flushes slow from now on.
func (k *Kafka) SlowDown() error { return os.WriteFile(k.slow, nil, 0o600) }

//go:embed slow_flushes.c
var slowFlushesSource []byte

// slowFlushes compiles the library that makes a process's flushes slow. Kafka's threads make too many other calls for strace, which stops them at each.
func slowFlushes(ctx context.Context, dir string) (string, error) {
	source, library := filepath.Join(dir, "slow_flushes.c"), filepath.Join(dir, "slow_flushes.so")
	if err := os.WriteFile(source, slowFlushesSource, 0o600); err != nil {
		return "", err
	}
	if out, err := exec.CommandContext(ctx, "gcc", "-shared", "-fPIC", "-O2", "-o", library, source, "-ldl").CombinedOutput(); err != nil {
		return "", fmt.Errorf("compile %s: %w\n%s", source, err, out)
	}
	return library, nil
}
