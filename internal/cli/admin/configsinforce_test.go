package admin

import (
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// TestConfigsInForce: what is not set for the cluster is shown as its nodes have it, with those that have something else.
func TestConfigsInForce(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(3))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	cluster.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		asked := req.(*kmsg.DescribeConfigsRequest).Resources[0]
		resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
		r := kmsg.NewDescribeConfigsResponseResource()
		r.ResourceType, r.ResourceName = asked.ResourceType, asked.ResourceName
		for name, value := range map[string]string{"num.partitions": "1", "broker.id": asked.ResourceName, "listener.name.ssl.max.connections": "5"} {
			if asked.ResourceName != "" && (asked.ConfigNames == nil || asked.ConfigNames[0] == name) {
				k := kmsg.NewDescribeConfigsResponseResourceConfig()
				k.Name, k.Value = name, &value
				r.Configs = append(r.Configs, k)
			}
		}
		resp.Resources = append(resp.Resources, r)
		return resp, nil, true
	})
	for _, x := range []struct {
		name     string
		code     int
		out, log string
	}{
		{"num.partitions", command.ExitOK, `"value": "1"`, "num.partitions is not set cluster-wide; showing the value that the nodes use\n"},
		{"broker.id", command.ExitOK, `"value": "0"`, "showing the value of node 0, but node 1 has 1, node 2 has 2\n"},
		{"listener.name.SSL.max.connections", command.ExitOK, `"value": "5"`, "showing the value that the nodes use\n"}, // as listeners spell it
		{"num.partition", command.ExitUnhealthy, "", `a broker has no configuration "num.partition"; did you mean num.partitions?`},
	} {
		code, out, log := output("config", "get", x.name, "--format", "json", "-b", cluster.ListenAddrs()[0])
		if code != x.code || !strings.Contains(out, x.out) || !strings.Contains(log, x.log) {
			t.Errorf("%s: exit code %d, %s%s", x.name, code, out, log)
		}
	}
}

// withNodeDown starts a cluster of which node 7 is down. The topic orders has replicas there and on node 0.
func withNodeDown(t *testing.T) (at string) {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	cluster.ControlKey(int16(kmsg.DescribeCluster), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
		down := kmsg.NewDescribeClusterResponseBroker()
		down.NodeID, down.IsFenced = 7, true
		resp.Brokers = append(resp.Brokers, down)
		return resp, nil, true
	})
	at = cluster.ListenAddrs()[0]
	host, port, _ := net.SplitHostPort(at)
	number, _ := strconv.Atoi(port)
	cluster.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.MetadataResponse)
		b, rt, rp := kmsg.NewMetadataResponseBroker(), kmsg.NewMetadataResponseTopic(), kmsg.NewMetadataResponseTopicPartition()
		b.Host, b.Port, rp.Replicas, rp.ISR = host, int32(number), []int32{0, 7}, []int32{0}
		rt.Topic, rt.TopicID, rt.Partitions = kmsg.StringPtr("orders"), [16]byte{1}, append(rt.Partitions, rp)
		resp.Brokers, resp.Topics, resp.ControllerID = append(resp.Brokers, b), append(resp.Topics, rt), 0
		return resp, nil, true
	})
	return at
}

// A broker that is down is not said to be none of the cluster's.
func TestConfigsOfABrokerThatIsDown(t *testing.T) {
	at := withNodeDown(t)
	for _, x := range []struct {
		args []string
		code int
		log  string
	}{
		{[]string{"get", "num.partitions", "--broker", "7"}, command.ExitFailed, "broker 7 is down"},
		{[]string{"set", "log.retention.ms=5", "--broker", "7"}, command.ExitFailed, "broker 7 is down"},
		{[]string{"list", "--broker", "8"}, command.ExitUnhealthy, "broker 8 does not exist"},
	} {
		code, out, log := output(append([]string{"config", "-b", at}, x.args...)...)
		if code != x.code || out != "" || !strings.Contains(log, x.log) {
			t.Errorf("%s: exit code %d: %s%s", x.args, code, out, log)
		}
	}
}
