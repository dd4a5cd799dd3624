package admin

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/wire"
)

func TestStatusNamesOverdueTransactions(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(3, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	cluster.ControlKey(kmsg.ListOffsets.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		req, resp := r.(*kmsg.ListOffsetsRequest), r.ResponseKind().(*kmsg.ListOffsetsResponse)
		partitions := []kmsg.ListOffsetsResponseTopicPartition{{Partition: 0}, {Partition: 1}, {Partition: 2}}
		req.UnknownTags.Each(func(tag uint32, _ []byte) {
			if tag == wire.TagOverdueTransaction {
				partitions[0].UnknownTags.Set(tag, wire.AppendOverdueTransaction(nil, 42, 21*time.Minute+time.Millisecond))
				partitions[1].UnknownTags.Set(tag, []byte{1}) // malformed
				partitions[2].UnknownTags.Set(tag, wire.AppendOverdueTransaction(nil, 7, time.Hour))
			}
		})
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "orders", Partitions: partitions}}
		return resp, nil, true
	})
	for format, want := range map[string]string{
		"table": "2 partitions with an overdue transaction that blocks read_committed consumers; run 'txn find-hanging': " +
			"orders-2 from offset 7 for 1h0m0s, orders-0 from offset 42 for 21m0s\n",
		"json": `"ageMs": 3600000`,
	} {
		if _, out, log := output("cluster", "status", "--format", format, "-b", cluster.ListenAddrs()[0]); !strings.Contains(out, want) {
			t.Errorf("want %q in %s%s", want, out, log)
		}
	}
}
