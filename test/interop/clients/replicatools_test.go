package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// replicaSession is typed on three nodes whose topics have three replicas. "kill 3" and "start 3" are done to the node. Kafka 4.3.1 prints all of it too:
// TEST_TOOLS_ON_KAFKA=1 types it there.
var replicaSession = []typed{
	{line: "kafka-topics --bootstrap-server {b} --create --topic orders --replica-assignment 1:2:3,2:3:1,3:1:2 --config min.insync.replicas=2", want: []string{`^Created topic orders\.$`}},
	{line: "kafka-topics --bootstrap-server {b} --create --topic strict --partitions 2 --replication-factor 3 --config min.insync.replicas=3", want: []string{`^Created topic strict\.$`}},
	{line: "kafka-topics --bootstrap-server {b} --create --topic narrow --replica-assignment 1", want: []string{`^Created topic narrow\.$`}},
	{line: "kafka-producer-perf-test --bootstrap-server {b} --topic narrow --num-records 3000 --record-size 1000 --throughput -1 --producer-props acks=all", want: []string{`^3000 records sent`}},
	{line: "kafka-topics --bootstrap-server {b} --describe --topic orders", again: true, want: []string{
		`^Topic: orders\tTopicId: \S{22}\tPartitionCount: 3\tReplicationFactor: 3\tConfigs: .*min\.insync\.replicas=2`,
		`^\tTopic: orders\tPartition: 0\tLeader: 1\tReplicas: 1,2,3\tIsr: [123],[123],[123]\tElr: \tLastKnownElr: $`,
		`^\tTopic: orders\tPartition: 2\tLeader: 3\tReplicas: 3,1,2\tIsr: [123],[123],[123]\tElr: \tLastKnownElr: $`,
	}},
	{line: "kafka-topics --bootstrap-server {b} --describe --under-replicated-partitions", again: true, want: []string{`\A\z`}},
	{line: "kafka-topics --bootstrap-server {b} --describe --at-min-isr-partitions --topic strict", want: []string{`^\tTopic: strict\tPartition: 1\t`}},

	{line: "kill 3"},
	{line: "kafka-topics --bootstrap-server {b} --describe --under-replicated-partitions", again: true, complains: true, want: []string{
		`^\tTopic: orders\tPartition: 0\tLeader: 1\tReplicas: 1,2,3\tIsr: [12],[12]\tElr: \tLastKnownElr: $`,
		`^\tTopic: orders\tPartition: 2\tLeader: [12]\tReplicas: 3,1,2\tIsr: [12],[12]\tElr: \tLastKnownElr: $`,
		`^\tTopic: strict\tPartition: 0\tLeader: [12]\tReplicas: \S+\tIsr: [12],[12]\tElr: 3\tLastKnownElr: $`,
	}},
	{line: "kafka-topics --bootstrap-server {b} --describe --under-min-isr-partitions", complains: true, want: []string{`\A\tTopic: strict\tPartition: 0\t.*\n\tTopic: strict\tPartition: 1\t.*\n\z`}},
	{line: "kafka-topics --bootstrap-server {b} --describe --at-min-isr-partitions --topic orders", complains: true, want: []string{`Partition: 0`, `Partition: 1`, `Partition: 2`}},
	{line: "kafka-topics --bootstrap-server {b} --describe --unavailable-partitions", complains: true, want: []string{`\A\z`}},
	{line: "kafka-console-producer --bootstrap-server {b} --topic orders --request-required-acks all", stdin: "one\ntwo\n", complains: true},
	{line: "kafka-leader-election --bootstrap-server {b} --election-type preferred --topic orders --partition 2", complains: true, fails: true, want: []string{
		`^Error completing leader election \(PREFERRED\) for partition: orders-2: org\.apache\.kafka\.common\.errors\.PreferredLeaderNotAvailableException: `,
	}},
	{line: "start 3"},
	{line: "kafka-topics --bootstrap-server {b} --describe --under-replicated-partitions", again: true, complains: true, want: []string{`\A\z`}},
	{line: "kafka-leader-election --bootstrap-server {b} --election-type preferred --all-topic-partitions"},
	{line: "kafka-topics --bootstrap-server {b} --describe --topic orders", want: []string{`Partition: 0\tLeader: 1`, `Partition: 1\tLeader: 2`, `Partition: 2\tLeader: 3`}},

	{line: "kafka-reassign-partitions --bootstrap-server {b} --generate --topics-to-move-json-file {dir}/topics.json --broker-list 1,2", fails: true, want: []string{
		`The target replication factor of 3 cannot be reached because only 2 broker`,
	}},
	{line: "kafka-reassign-partitions --bootstrap-server {b} --generate --topics-to-move-json-file {dir}/topics.json --broker-list 1,2,3", save: "{dir}/rollback.json", want: []string{
		`\ACurrent partition replica assignment\n\{"version":1,"partitions":\[\{"topic":"orders","partition":0,"replicas":\[1,2,3\],"log_dirs":\["[^"]+","[^"]+","[^"]+"\]\}.*\n\nProposed partition reassignment configuration\n\{"version":1,.*\}\n\z`,
	}},
	{line: "kafka-reassign-partitions --bootstrap-server {b} --execute --reassignment-json-file {dir}/rollback.json", want: []string{
		`^Successfully started partition reassignments for orders-0,orders-1,orders-2$`,
	}},
	{line: "kafka-reassign-partitions --bootstrap-server {b} --execute --reassignment-json-file {dir}/wide.json --throttle 1000", want: []string{
		`^Current partition replica assignment\n\n\{"version":1,"partitions":\[\{"topic":"narrow","partition":0,"replicas":\[1\],"log_dirs":\["[^"]+"\]\}\]\}\n\nSave this to use as the --reassignment-json-file option during rollback$`,
		`^Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is removed\.$`,
		`^The inter-broker throttle limit was set to 1000 B/s$`,
		`^Successfully started partition reassignment for narrow-0$`,
	}},
	{line: "kafka-reassign-partitions --bootstrap-server {b} --list", want: []string{`^Current partition reassignments:\nnarrow-0: replicas: 3,1,2\. adding: 2,3\.$`}},
	{line: "kafka-reassign-partitions --bootstrap-server {b} --verify --reassignment-json-file {dir}/wide.json", want: []string{
		`\AStatus of partition reassignment:\nReassignment of partition narrow-0 is still in progress\.$`,
	}},
	{line: "kafka-topics --bootstrap-server {b} --describe --topic narrow", want: []string{
		`ReplicationFactor: 1`, `^\tTopic: narrow\tPartition: 0\tLeader: 1\tReplicas: 3,1,2\tIsr: 1\tAdding Replicas: 2,3\tRemoving Replicas: \tElr: \tLastKnownElr: $`,
	}},
	{line: "kafka-topics --bootstrap-server {b} --describe --under-replicated-partitions", want: []string{`\A\z`}}, // what is being added does not count
	{line: "kafka-configs --bootstrap-server {b} --topic narrow --describe", want: []string{`leader\.replication\.throttled\.replicas=0:1`, `follower\.replication\.throttled\.replicas=0:2,0:3`}},
	{line: "kafka-configs --bootstrap-server {b} --broker 2 --describe", want: []string{`follower\.replication\.throttled\.rate=1000`, `leader\.replication\.throttled\.rate=1000`}},
	{line: "kafka-reassign-partitions --bootstrap-server {b} --execute --reassignment-json-file {dir}/wide.json", fails: true, want: []string{
		`Cannot execute because there is an existing partition assignment\.  Use --additional to override this and create a new partition assignment in addition to the existing one\.`,
	}},
	{line: "kafka-reassign-partitions --bootstrap-server {b} --cancel --reassignment-json-file {dir}/wide.json", want: []string{
		`^Successfully cancelled partition reassignment for: narrow-0$`, `Clearing broker-level throttles on brokers 1,2,3\nClearing topic-level throttles on topic narrow$`,
	}},
	{line: "kafka-reassign-partitions --bootstrap-server {b} --cancel --reassignment-json-file {dir}/wide.json", want: []string{`^None of the specified partition reassignments are active\.$`}},
	{line: "kafka-configs --bootstrap-server {b} --broker 2 --describe", want: []string{`\ADynamic configs for broker 2 are:\n\z`}},
	{line: "kafka-topics --bootstrap-server {b} --describe --topic narrow", want: []string{`^\tTopic: narrow\tPartition: 0\tLeader: 1\tReplicas: 1\tIsr: 1\tElr: \tLastKnownElr: $`}},
	{line: "kafka-reassign-partitions --bootstrap-server {b} --execute --reassignment-json-file {dir}/wide.json --throttle 50000000", want: []string{`^Successfully started partition reassignment for narrow-0$`}},
	{line: "kafka-reassign-partitions --bootstrap-server {b} --verify --reassignment-json-file {dir}/wide.json", again: true, want: []string{
		`\AStatus of partition reassignment:\nReassignment of partition narrow-0 is completed\.\n\nClearing broker-level throttles on brokers 1,2,3\nClearing topic-level throttles on topic narrow\n\z`,
	}},
	{line: "kafka-topics --bootstrap-server {b} --describe --topic narrow", again: true, want: []string{`\tPartition: 0\tLeader: [123]\tReplicas: 3,1,2\tIsr: [123],[123],[123]\tElr: \tLastKnownElr: $`}},
	{line: "kafka-leader-election --bootstrap-server {b} --election-type preferred --topic narrow --partition 0", want: []string{
		`^(Successfully completed leader election \(PREFERRED\)|Valid replica already elected) for partitions narrow-0$`,
	}},
	{line: "kafka-topics --bootstrap-server {b} --describe --topic narrow", want: []string{`\tPartition: 0\tLeader: 3\t`}},
	{line: "kafka-leader-election --bootstrap-server {b} --election-type unclean --topic narrow --partition 0", want: []string{`^Valid replica already elected for partitions narrow-0$`}},
	{line: "kafka-reassign-partitions --bootstrap-server {b} --execute --reassignment-json-file {dir}/nowhere.json", fails: true, want: []string{`(?s)Unknown broker id 9|Invalid replica|InvalidReplicaAssignment`}},

	{line: "kafka-features --bootstrap-server {b} describe", want: []string{
		`^Feature: eligible\.leader\.replicas\.version\s+SupportedMinVersion: 0\s+SupportedMaxVersion: 1\s+FinalizedVersionLevel: 1\s+Epoch: \d+$`,
		`^Feature: metadata\.version\s+SupportedMinVersion: \S+\s+SupportedMaxVersion: (4\.\d-IV\d|UNKNOWN \d+)\s+FinalizedVersionLevel: (4\.\d-IV\d|UNKNOWN \d+)\s+Epoch: \d+$`,
	}},
	{line: "kafka-features --bootstrap-server {b} upgrade --feature eligible.leader.replicas.version=1", want: []string{`^eligible\.leader\.replicas\.version was upgraded to 1\.$`}},
	{line: "kafka-topics --bootstrap-server {b} --create --topic wrong --replication-factor 4", fails: true, want: []string{`^Error while executing topic command : .*4.*\n`}},
}

// TestKafkaToolsAndReplicas types replicaSession.
func TestKafkaToolsAndReplicas(t *testing.T) {
	t.Parallel()
	type node interface {
		Start() error
		Kill9()
	}
	var (
		bootstrap []string
		nodes     []node
		waitReady func(context.Context) error
		settle    func(*testing.T)
	)
	if os.Getenv("TEST_TOOLS_ON_KAFKA") == "1" {
		cl := kafka.Prepare(t, kafka.Config{Nodes: 3})
		if err := cl.Boot(patient(t)); err != nil {
			t.Fatal(err)
		}
		bootstrap, nodes, waitReady = cl.Bootstrap(), []node{cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]}, cl.WaitReady
		settle = func(t *testing.T) { awaitKafkaMetadata(patient(t), t, cl) }
	} else {
		cl := proctest.Run(t, proctest.Config{Nodes: 3})
		bootstrap, nodes, waitReady = cl.Bootstrap(), []node{cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]}, cl.WaitReady
		settle = func(t *testing.T) { awaitMetadata(patient(t), t, cl.Nodes) }
	}
	dir := t.TempDir()
	for name, text := range map[string]string{
		"topics.json":  `{"version": 1, "topics": [{"topic": "orders"}]}`,
		"wide.json":    `{"version": 1, "partitions": [{"topic": "narrow", "partition": 0, "replicas": [3, 1, 2]}]}`,
		"nowhere.json": `{"version": 1, "partitions": [{"topic": "narrow", "partition": 0, "replicas": [9]}]}`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	fill := strings.NewReplacer("{b}", strings.Join(bootstrap, ","), "{dir}", dir)
	for i, s := range replicaSession {
		t.Run(fmt.Sprintf("%02d %s", i, s.line), func(t *testing.T) {
			var id int
			if _, err := fmt.Sscanf(s.line, "kill %d", &id); err == nil {
				nodes[id-1].Kill9()
				return
			}
			if _, err := fmt.Sscanf(s.line, "start %d", &id); err == nil {
				if err := errors.Join(nodes[id-1].Start(), waitReady(patient(t))); err != nil {
					t.Fatal(err)
				}
				return
			}
			settle(t)
			runTyped(t, nil, fill, s)
		})
	}
}
