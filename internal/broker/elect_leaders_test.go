package broker

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// TestElectLeaders: a partition that its only replica leads needs no election of any type. Unknown partitions are an error.
func TestElectLeaders(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		c := b.dial()
		b.topic("t", 2)
		ask := func(version int16, kind int8, topics map[string][]int32) *kmsg.ElectLeadersResponse {
			req := kmsg.NewPtrElectLeadersRequest()
			req.ElectionType, req.TimeoutMillis = kind, 5000
			for name, partitions := range topics {
				rt := kmsg.NewElectLeadersRequestTopic()
				rt.Topic, rt.Partitions = name, partitions
				req.Topics = append(req.Topics, rt)
			}
			return do[*kmsg.ElectLeadersResponse](c, req, version)
		}
		codes := func(resp *kmsg.ElectLeadersResponse) map[string]int16 {
			got := map[string]int16{}
			for _, rt := range resp.Topics {
				for _, p := range rt.Partitions {
					got[fmt.Sprint(rt.Topic, "-", p.Partition)] = p.ErrorCode
				}
			}
			return got
		}
		const notNeeded, unknown = 84, codeUnknownTopicOrPartition
		for version := range int16(3) {
			for kind := range min(int8(version)+1, 2) {
				what := fmt.Sprint("version ", version, ", type ", kind)
				resp := ask(version, kind, map[string][]int32{"t": {0, 1, 2}, "nobody": {0}})
				wantEqual(t, what, resp.ErrorCode, codeNone)
				wantEqual(t, what, codes(resp), map[string]int16{"t-0": notNeeded, "t-1": notNeeded, "t-2": unknown, "nobody-0": unknown})
				resp = ask(version, kind, nil)
				wantEqual(t, what+", all", []any{resp.ErrorCode, len(resp.Topics)}, []any{codeNone, 0})
			}
		}
		none := kmsg.NewPtrElectLeadersRequest()
		none.Topics = []kmsg.ElectLeadersRequestTopic{}
		wantEqual(t, "no topics", len(do[*kmsg.ElectLeadersResponse](c, none, 2).Topics), 0)
		resp := ask(2, 7, map[string][]int32{"t": {0}})
		wantEqual(t, "type 7", []any{resp.ErrorCode, codes(resp)["t-0"]}, []any{codeInvalidRequest, codeInvalidRequest})
	})
}

// TestManyElections: with one request more leaders change than an entry of the metadata log can hold.
func TestManyElections(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		const topics = 4
		partitions := ofLargeTopic()
		c := b.dial()
		b.ctl.addBroker(2)
		b.ctl.addBroker(3)
		for n := range byte(topics) {
			b.ctl.topicElsewhere(n+1, partitions, 3, 2, 3)
		}
		ask := func() (codes map[int16]int) { // for all partitions
			req := kmsg.NewPtrElectLeadersRequest()
			req.TimeoutMillis = 5000
			resp := do[*kmsg.ElectLeadersResponse](c, req, 2)
			wantEqual(t, "the code of the answer", resp.ErrorCode, codeNone)
			codes = map[int16]int{}
			for _, rt := range resp.Topics {
				for _, rp := range rt.Partitions {
					codes[rp.ErrorCode]++
				}
			}
			return codes
		}
		led := func() int { return b.ctl.Image().BrokerPartitionCount(2, metadata.RoleLeader) }
		wantEqual(t, "elected", ask(), map[int16]int{codeNone: topics * partitions})
		wantEqual(t, "led by the preferred broker", led(), topics*partitions)
		wantEqual(t, "elected again", ask(), map[int16]int{})
		b.ctl.topicElsewhere(topics+1, partitions, 3, 2, 3)
		b.ctl.loseAfterNext()
		wantEqual(t, "half way", ask(), map[int16]int{codeNone: partitionsPerCommand, codeRequestTimedOut: partitions - partitionsPerCommand})
		wantEqual(t, "led after half", led(), topics*partitions+partitionsPerCommand)
	})
}
