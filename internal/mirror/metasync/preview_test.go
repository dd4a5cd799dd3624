package metasync

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestConsumersAreNotGuessed(t *testing.T) {
	rebalance := func(req kmsg.Request) kmsg.Response {
		switch resp := req.ResponseKind().(type) {
		case *kmsg.ListGroupsResponse:
			resp.Groups = []kmsg.ListGroupsResponseGroup{{Group: "app", GroupState: "PreparingRebalance"}}
			return resp
		case *kmsg.DescribeGroupsResponse:
			resp.Groups = []kmsg.DescribeGroupsResponseGroup{{Group: "app", ProtocolType: "consumer", Members: []kmsg.DescribeGroupsResponseGroupMember{{}}}}
			return resp
		}
		return nil
	}
	offline := func(req kmsg.Request) kmsg.Response {
		resp, ok := req.ResponseKind().(*kmsg.MetadataResponse)
		if !ok {
			return nil
		}
		resp.ClusterID, resp.Brokers = new("source"), []kmsg.MetadataResponseBroker{{Host: "127.0.0.1", Port: 9092}}
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new(metadata.OffsetsTopic), Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: -1}}}}
		return resp
	}
	for want, respond := range map[string]func(kmsg.Request) kmsg.Response{"restore the list": rebalance, "has no leader": offline} {
		onRig(t, &clusterv1.Mirror{}, func(r *rig) {
			on(r, respond)
			client, err := r.w.o.Client("m")
			r.must(err)
			_, err = ReadConsumers(r.t.Context(), client, r.image().Mirror("m"), [][]byte{[]byte("app")})
			r.wantNote(fmt.Sprint(err), want)
		})
	}
}
