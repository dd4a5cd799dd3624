package admin

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// TestElectBesideAFailedLog: a node leads a partition whose log it cannot use, and no election can change that while it lives. The command says so, and fails.
func TestElectBesideAFailedLog(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(3), kfake.SeedTopics(2, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	for p := range int32(2) {
		if err := cluster.MoveTopicPartition("orders", p, p+1); err != nil {
			t.Fatal(err)
		}
	}
	cluster.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		for _, t := range req.(*kmsg.ListOffsetsRequest).Topics {
			rt := kmsg.NewListOffsetsResponseTopic()
			rt.Topic = t.Topic
			for _, p := range t.Partitions {
				rp := kmsg.NewListOffsetsResponseTopicPartition()
				if rp.Partition = p.Partition; p.Partition == 1 {
					rp.ErrorCode = kerr.KafkaStorageError.Code
				}
				rt.Partitions = append(rt.Partitions, rp)
			}
			resp.Topics = append(resp.Topics, rt)
		}
		return resp, nil, true
	})
	elect := func(scope string) (code int, out, log string) {
		return output("partition", "elect", "--unclean", scope, "-b", cluster.ListenAddrs()[0])
	}
	if code, out, log := elect("orders"); code != command.ExitFailed || out != "" || !strings.Contains(log, "orders:1: the leader, node 2, cannot use the log files") || !strings.Contains(log, "stop it and run") {
		t.Errorf("exit code %d: %s%s", code, out, log)
	}
	if code, out, log := elect("orders:0"); code != command.ExitOK || !strings.Contains(out, "no partition needs an election") {
		t.Errorf("exit code %d: %s%s", code, out, log)
	}
}

func TestTheAdviceOfAnUncleanElectionFitsTheTopic(t *testing.T) {
	const offsets, positions, hanging, schemas = "keep their offsets", "earlier positions", "txn find-hanging", "Repaired topic"
	for topic, want := range map[string]map[string]bool{
		"orders":              {offsets: true, hanging: true},
		"__consumer_offsets":  {positions: true, hanging: true},
		"__share_group_state": {positions: true},
		"__transaction_state": {hanging: true},
		"__schema_registry":   {},
		"_schemas":            {schemas: true},
	} {
		got := strings.Join(lossAdvice([]election{{Topic: topic, MayLose: []int32{2}}, {Topic: "complete"}}), "\n")
		for _, text := range []string{offsets, positions, hanging, schemas} {
			if strings.Contains(got, text) != want[text] {
				t.Errorf("%s: got %q; want %q: %t", topic, got, text, want[text])
			}
		}
	}
}
