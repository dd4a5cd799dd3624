package records

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/chroniktest"
	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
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

func TestConsumePrintsTimestampsAfter2262(t *testing.T) {
	node := chroniktest.Start(t, chroniktest.WithProperty("log.message.timestamp.after.max.ms", "9223372036854775807"))
	at := node.Addrs()[0]
	cl, err := kgo.NewClient(kgo.SeedBrokers(at))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	topic, err := kadm.NewClient(cl).CreateTopic(t.Context(), 1, 1, nil, "t")
	if err != nil {
		t.Fatal(err)
	}
	builder, want := record.NewBuilder(), ""
	for _, millis := range []int64{1767323045123, 1767323045123456, 1767323045123456789, math.MaxInt64} {
		builder.Add(millis, nil, nil)
		want += fmt.Sprintln(millis)
	}
	batch, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	req := kmsg.NewPtrProduceRequest()
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", TopicID: topic.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
	wait.For(t, "the batch to be accepted", func() error {
		resp, err := req.RequestWith(t.Context(), cl)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
	var out bytes.Buffer
	env := command.Env{In: strings.NewReader(""), Out: &out, Err: new(bytes.Buffer)}
	_, code := env.Execute(t.Context(), ConsumeCommand(&command.Globals{Env: &env}), []string{"t", "--layout", `%T\n`, "-b", at})
	if code != command.ExitOK || out.String() != want {
		t.Errorf("exit code %d: %s\ngot:\n%swant:\n%s", code, env.Err, &out, want)
	}
}
