package admin

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// What cannot be taken back is told, also when the cluster does not answer after that.
func TestAddPartitionsTellsWhatItHasDone(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "first", "second", "third"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	cluster.ControlKey(int16(kmsg.CreatePartitions), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		return nil, nil, req.(*kmsg.CreatePartitionsRequest).Topics[0].Topic != "first"
	})
	code, out, log := output("topic", "add-partitions", "first", "second", "third", "--add", "1", "--timeout", "15s", "-b", cluster.ListenAddrs()[0])
	if code != command.ExitFailed || out != "first now has 2 partitions (previously 1)\n" || !strings.Contains(log, "stopped at second") || !strings.Contains(log, "no response within 15s") {
		t.Errorf("exit code %d: %s%s", code, out, log)
	}
}

// Records that the cluster does not delete are not said to be none.
func TestTruncateIsRefused(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	cl, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("apples")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	cluster.ControlKey(int16(kmsg.DeleteRecords), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.DeleteRecordsResponse)
		rt, rp := kmsg.NewDeleteRecordsResponseTopic(), kmsg.NewDeleteRecordsResponseTopicPartition()
		rt.Topic, rp.ErrorCode = "orders", kerr.PolicyViolation.Code
		rt.Partitions = append(rt.Partitions, rp)
		resp.Topics = append(resp.Topics, rt)
		return resp, nil, true
	})
	for format, want := range map[string]string{"table": "", "json": "[]\n"} {
		code, out, log := output("topic", "truncate", "orders", "--before", "end", "--yes", "--format", format, "--timeout", "15s", "-b", cluster.ListenAddrs()[0])
		if code != command.ExitFailed || out != want || !strings.Contains(log, "cannot truncate orders-0") {
			t.Errorf("exit code %d: %s%s", code, out, log)
		}
	}
}

func TestDescribeReportsWhyOffsetsAreMissing(t *testing.T) {
	t.Parallel()
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.ListOffsets), -1) // the library does not retry that, as with a rejected authentication
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"), kfake.MaxVersions(versions))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	code, out, log := output("topic", "describe", "orders", "--timeout", "15s", "-b", cluster.ListenAddrs()[0])
	if code != command.ExitOK || !strings.Contains(log, "node 0 did not report its end offsets") {
		t.Errorf("exit code %d: %s%s", code, out, log)
	}
}

// Who may create a topic, and not see its configurations, is not told how many partitions it has.
func TestCreateWithoutTheRightToSeeConfigs(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	cluster.ControlKey(int16(kmsg.CreateTopics), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
		rt := kmsg.NewCreateTopicsResponseTopic()
		rt.Topic, rt.ConfigErrorCode, rt.NumPartitions, rt.ReplicationFactor = "orders", kerr.TopicAuthorizationFailed.Code, -1, -1
		resp.Topics = append(resp.Topics, rt)
		return resp, nil, true
	})
	for _, tt := range []struct{ flags, want string }{
		{"--timeout=15s", "created orders\n"},
		{"--partitions=6", "created orders\n"},
		{"-p6 -r3", "created orders: 6 partitions, replication factor 3\n"},
	} {
		args := append([]string{"topic", "create", "orders", "-b", cluster.ListenAddrs()[0]}, strings.Fields(tt.flags)...)
		if code, out, log := output(args...); code != 0 || out != tt.want {
			t.Errorf("%s: exit code %d: %s%swant %s", tt.flags, code, out, log, tt.want)
		}
	}
}

// While the replicas of a topic are changed, its partitions have different numbers of them, and it is shown alike each time.
func TestReplicationFactorWhileItChanges(t *testing.T) {
	partitions := kadm.PartitionDetails{0: {Replicas: []int32{1, 2, 3}}}
	for p := range int32(50) {
		partitions[p+1] = kadm.PartitionDetail{Partition: p + 1, Replicas: []int32{1}}
	}
	for range 10 {
		if row := describeRow(kadm.TopicDetail{Topic: "orders", Partitions: partitions}); row.ReplicationFactor != 3 {
			t.Fatalf("%+v", row)
		}
	}
}

// The library retries a partition that is being restored until the timeout.
func TestAnUnavailablePartitionDoesNotUseUpTheTimeout(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	cluster.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		time.Sleep(2 * command.RetryPause) // the library retries only if its metadata is older
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "orders", Partitions: []kmsg.ListOffsetsResponseTopicPartition{
			{Partition: 0, Offset: 4711}, {Partition: 1, ErrorCode: kerr.NotLeaderForPartition.Code},
		}}}
		return resp, nil, true
	})
	for _, line := range []string{"topic describe orders --all-configs", "topic offsets orders"} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			code, out, log := output(append(strings.Fields(line), "--format", "json", "--timeout", "15s", "-b", cluster.ListenAddrs()[0])...)
			if code != command.ExitOK || !strings.Contains(out, `"start": 4711`) || !strings.Contains(out, `"end": 4711`) {
				t.Errorf("exit code %d: %s%s", code, out, log)
			}
		})
	}
}
