package clients

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/kafka"
)

const singleNodeSettings = `offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
log.cleaner.dedupe.buffer.size=4194304`

// realKafka is a single node of Apache Kafka with a dynamic quorum, as in Kafka's quick start.
type realKafka struct {
	*kafka.Node
	cluster   *kafka.Cluster
	bootstrap []string
	formatted bool
}

// newKafka returns a node that has not started yet.
func newKafka(t *testing.T) *realKafka {
	t.Helper()
	cluster := kafka.Prepare(t, kafka.Config{Nodes: 1, Settings: []string{singleNodeSettings}})
	k := &realKafka{Node: cluster.Nodes[0], cluster: cluster, bootstrap: cluster.Bootstrap()}
	k.configure(t, "controller.quorum.voters", "controller.quorum.bootstrap.servers="+k.ControllerAddr)
	return k
}

func (k *realKafka) configure(t *testing.T, settings ...string) {
	t.Helper()
	if err := k.Configure(settings...); err != nil {
		t.Fatal(err)
	}
}

// start waits until the node serves. The first start formats its directory.
func (k *realKafka) start(t *testing.T) {
	t.Helper()
	ctx := patient(t)
	if !k.formatted {
		stdout, stderr, err := tool(ctx, t, "", "kafka-storage", "format", "--standalone", "-t", kafka.ClusterID, "-c", k.PropertiesFile())
		if err != nil {
			t.Fatalf("kafka-storage format: %v\n%s%s", err, stdout, stderr)
		}
		k.formatted = true
	}
	if err := k.Start(); err != nil {
		t.Fatal(err)
	}
	if err := k.cluster.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
}

// stop shuts the node down cleanly.
func (k *realKafka) stop() { _ = k.Stop() } // the JVM's exit code reports the signal

// barriers makes each value of awaitKafkaMetadata unique.
var barriers atomic.Int64

// awaitKafkaMetadata waits until the running nodes have applied all earlier changes. It changes a harmless
// property and waits for the new value. A broker applies configurations before the ACLs and quotas of the same
// batch, so only a second change proves that the batch is complete.
func awaitKafkaMetadata(ctx context.Context, t *testing.T, cluster *kafka.Cluster) {
	t.Helper()
	const property = "log.cleaner.backoff.ms"
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	var running []int32
	for _, n := range cluster.Nodes {
		if n.Running() {
			running = append(running, int32(n.ID))
		}
	}
	for range 2 {
		value := strconv.FormatInt(15_000+barriers.Add(1), 10)
		wait.For(t, "a change of "+property, func() error {
			altered, err := admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: property, Value: &value}})
			for _, result := range altered {
				err = errors.Join(err, result.Err)
			}
			return err
		})
		wait.For(t, "Kafka's metadata", func() error {
			brokers, err := admin.DescribeBrokerConfigs(ctx, running...)
			for _, broker := range brokers {
				err = errors.Join(err, broker.Err)
				for _, config := range broker.Configs {
					if config.Key == property && config.MaybeValue() != value {
						return fmt.Errorf("broker %s has %s, want %s", broker.Name, config.MaybeValue(), value)
					}
				}
			}
			return err
		})
	}
}
