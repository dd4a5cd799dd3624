package source

import (
	"net"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestRequestsAvoidAFencedBootstrapServer(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.ClusterID("source"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	brokers := cluster.ListenAddrs()
	host, port, _ := net.SplitHostPort(brokers[1])
	number, _ := strconv.Atoi(port)
	var stale atomic.Int32
	var down atomic.Bool
	cluster.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		switch {
		case cluster.CurrentNode() == 0: // it still lists both brokers
			stale.Add(1)
			return nil, nil, false
		case down.Load():
			return nil, net.ErrClosed, true
		}
		resp := req.ResponseKind().(*kmsg.MetadataResponse)
		resp.ClusterID, resp.Brokers = new("source"), []kmsg.MetadataResponseBroker{{NodeID: 1, Host: host, Port: int32(number)}}
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new("t"), Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: 1, Replicas: []int32{0, 1}}}}}
		return resp, nil, true
	})
	c := &Client{observer: &observer{}, kerberos: newKerberosState(nil), seeds: seeds{configured: brokers[:1]}}
	c.Client, err = kgo.NewClient(kgo.SeedBrokers(brokers[0]), kgo.RequestRetries(0), kgo.DisableClientMetrics())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	servesStale := func() bool {
		if _, err := c.ClusterID(t.Context()); err != nil && !down.Load() {
			t.Fatal(err)
		}
		return stale.Swap(0) > 0
	}
	for servesStale() {
		t.Log("waiting for a response of the other broker")
	}
	cluster.ControlKey(kmsg.DescribeACLs.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		if cluster.CurrentNode() == 0 {
			t.Error("the fenced broker lists the ACLs")
		}
		return req.ResponseKind(), nil, true
	})
	for range 4 {
		if _, err := c.Request(t.Context(), kmsg.NewPtrDescribeACLsRequest()); err != nil {
			t.Fatal(err)
		}
	}
	down.Store(true)
	for range 5 {
		if servesStale() {
			return
		}
	}
	t.Error("the client does not return to its bootstrap servers")
}
