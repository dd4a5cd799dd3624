package records

import (
	"bytes"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// A partition in which the leader cannot look up a time is not read, and the exit code tells.
func TestConsumeWhereATimeIsNotFound(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	at := cluster.ListenAddrs()[0]
	for _, partition := range []string{"0", "1"} {
		env := command.Env{In: strings.NewReader("in " + partition + "\n"), Out: new(bytes.Buffer), Err: new(bytes.Buffer)}
		if code := produce(t.Context(), env, "orders", "--partition", partition, "-b", at); code != command.ExitOK {
			t.Fatalf("exit code %d: %s", code, env.Err)
		}
	}
	cluster.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		for _, t := range req.(*kmsg.ListOffsetsRequest).Topics {
			rt := kmsg.NewListOffsetsResponseTopic()
			rt.Topic = t.Topic
			for _, p := range t.Partitions {
				if p.Timestamp < 0 {
					return nil, nil, false
				}
				rp := kmsg.NewListOffsetsResponseTopicPartition()
				rp.Offset, rp.Timestamp = 0, p.Timestamp
				if rp.Partition = p.Partition; p.Partition == 1 {
					rp.Offset, rp.ErrorCode = -1, kerr.KafkaStorageError.Code
				}
				rt.Partitions = append(rt.Partitions, rp)
			}
			resp.Topics = append(resp.Topics, rt)
		}
		return resp, nil, true
	})
	for _, tt := range []struct{ flag, want string }{{"--offset", "in 0\n"}, {"--until", ""}} { // of partition 0, the time is at its only record
		var out, log bytes.Buffer
		env := command.Env{In: strings.NewReader(""), Out: &out, Err: &log}
		_, code := env.Execute(t.Context(), ConsumeCommand(&command.Globals{Env: &env}), []string{"orders", tt.flag, "@-1h", "-b", at})
		if code != command.ExitFailed || out.String() != tt.want || !strings.Contains(log.String(), "1 partition not read; orders-1: its leader, node 0, has not") {
			t.Errorf("%s: exit code %d: %s%s", tt.flag, code, &out, &log)
		}
	}
}
