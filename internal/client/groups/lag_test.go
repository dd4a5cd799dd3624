package groups

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOffsetsOfAnUnnamedTopicAreAnError(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	cluster.ControlKey(int16(kmsg.OffsetFetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
		resp.Groups = []kmsg.OffsetFetchResponseGroup{{Group: "g", Topics: []kmsg.OffsetFetchResponseGroupTopic{
			{TopicID: [16]byte{1}, Partitions: []kmsg.OffsetFetchResponseGroupTopicPartition{{Offset: 7}}},
		}}}
		return resp, nil, true
	})
	kafka, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	c := Client{Kafka: kafka, Admin: kadm.NewClient(kafka), AllowPartial: func(err error, _ string) error { return err }}

	if committed, err := c.Offsets(t.Context(), "g"); !errors.Is(err, errUnnamedTopic) {
		t.Errorf("got the offsets %v and the error %v", committed, err)
	}
	list := []Description{{Summary: Summary{Name: "g"}}}
	if err := c.AddLag(t.Context(), list); err != nil || !errors.Is(list[0].Err, errUnnamedTopic) {
		t.Errorf("got the error %v, and %v for the group", err, list[0].Err)
	}
}
