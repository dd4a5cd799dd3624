package broker

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
)

// dialOutside is dial by the listener OUTSIDE.
func (b *box) dialOutside() *rawConn {
	b.t.Helper()
	conn, err := b.net.Host("client").DialContext(b.t.Context(), "tcp", fmt.Sprint("b1:", outsidePort))
	b.must(err)
	b.t.Cleanup(func() { conn.Close() })
	return &rawConn{t: b.t, conn: conn, id: "raw"}
}

// Clients are told the addresses of the listener that they use. Broker 3 has none for OUTSIDE: those clients learn that by LISTENER_NOT_FOUND, as from
// Kafka.
func TestClientsAreToldTheAddressesOfTheirListener(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.ctl.addBroker(2)
		b.ctl.addBroker(3)
		topic := b.topicOf("spread", 6)
		b.groupTopic()
		inside, outside := b.dial(), b.dialOutside()
		at := map[*rawConn][]string{inside: {"1 b1:9092", "2 b2:9092", "3 b3:9092"}, outside: {"1 out1:9093", "2 out2:9093"}}
		leaderOf := func(partition int32) int32 { return b.ctl.Image().TopicByName("spread").Partitions[partition].Leader }

		for v := int16(1); v <= 13; v++ {
			for _, names := range [][]string{{"spread"}, nil} {
				for _, c := range []*rawConn{inside, outside, inside} { // the answer about all topics is kept for each listener
					resp := metadataOf(c, v, names...)
					var told []string
					for _, br := range resp.Brokers {
						told = append(told, fmt.Sprintf("%d %s:%d", br.NodeID, br.Host, br.Port))
					}
					wantEqual(t, fmt.Sprint("brokers in version ", v), told, at[c])
					i := slices.IndexFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == "spread" })
					for _, p := range resp.Topics[i].Partitions {
						want := []any{leaderOf(p.Partition), 0}
						if c == outside && leaderOf(p.Partition) == 3 {
							want = []any{-1, codeLeaderNotAvailable}
							if v >= 6 {
								want = []any{-1, codeListenerNotFound}
							}
						}
						wantEqual(t, fmt.Sprint("leader and code in version ", v), []any{p.Leader, p.ErrorCode}, want)
					}
				}
			}
		}
		for c, want := range at {
			resp := do[*kmsg.DescribeClusterResponse](c, kmsg.NewPtrDescribeClusterRequest(), 1)
			var told []string
			for _, br := range resp.Brokers {
				told = append(told, fmt.Sprintf("%d %s:%d", br.NodeID, br.Host, br.Port))
			}
			wantEqual(t, "DescribeCluster", told, want)

			found := map[string]bool{}
			for i := range 30 {
				req := kmsg.NewPtrFindCoordinatorRequest()
				req.CoordinatorKey = fmt.Sprint("g", i)
				leader := b.ctl.Image().TopicByName(group.Topic).Partitions[coordinator.PartitionFor(req.CoordinatorKey, 5)].Leader
				resp := do[*kmsg.FindCoordinatorResponse](c, req, 3)
				if c == outside && leader == 3 {
					wantEqual(t, "a coordinator without the listener", []any{resp.NodeID, resp.ErrorCode}, []any{-1, codeCoordinatorNotAvailable})
					continue
				}
				found[fmt.Sprintf("%d %s:%d", resp.NodeID, resp.Host, resp.Port)] = true
			}
			wantEqual(t, "coordinators", len(found), len(want))
			for _, told := range want {
				wantEqual(t, told, found[told], true)
			}
		}
		for partition := range int32(6) {
			leader := leaderOf(partition)
			if leader == 1 {
				continue
			}
			for c, want := range at {
				produce := produceOf(topic, acksAll, batchOf(t, nil, "a"))
				produce.Topics[0].Partitions[0].Partition = partition
				fetch := fetchOf(topic, 0)
				fetch.Topics[0].Partitions[0].Partition = partition
				var told [][]string
				produced := do[*kmsg.ProduceResponse](c, produce, 10)
				told = append(told, nil)
				for _, br := range produced.Brokers {
					told[0] = append(told[0], fmt.Sprintf("%d %s:%d", br.NodeID, br.Host, br.Port))
				}
				fetched := do[*kmsg.FetchResponse](c, fetch, 16)
				told = append(told, nil)
				for _, br := range fetched.Brokers {
					told[1] = append(told[1], fmt.Sprintf("%d %s:%d", br.NodeID, br.Host, br.Port))
				}
				var hint []string
				if int(leader) <= len(want) {
					hint = want[leader-1 : leader]
				}
				for i, api := range []string{"Produce", "Fetch"} {
					wantEqual(t, api+" names the leader", fmt.Sprint(told[i]), fmt.Sprint(hint))
				}
			}
		}
	}, func(b *box) { b.ctl.outside = []int32{1, 2} })
}
