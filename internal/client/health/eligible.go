package health

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Eligible are the replicas of a partition that may lead it although they are not in sync.
type Eligible struct {
	Replicas  []int32 // they lack nothing
	LastKnown []int32 // they led when the last in-sync replica was lost
}

// EligibleLeaders asks for the eligible replicas of topics, by partition. Other brokers may not know them: then there are none.
func EligibleLeaders(ctx context.Context, ask kmsg.Requestor, topics []string) map[string]map[int32]Eligible {
	all := map[string]map[int32]Eligible{}
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	for _, name := range topics {
		all[name] = map[int32]Eligible{}
		t := kmsg.NewDescribeTopicPartitionsRequestTopic()
		t.Topic = name
		req.Topics = append(req.Topics, t)
	}
	for {
		resp, err := req.RequestWith(ctx, ask)
		if err != nil {
			return all
		}
		for _, t := range resp.Topics {
			if t.Topic == nil || all[*t.Topic] == nil {
				continue
			}
			for _, p := range t.Partitions {
				all[*t.Topic][p.Partition] = Eligible{p.EligibleLeaderReplicas, p.LastKnownELR}
			}
		}
		if resp.NextCursor == nil {
			return all
		}
		next := kmsg.NewDescribeTopicPartitionsRequestCursor()
		next.Topic, next.Partition = resp.NextCursor.Topic, resp.NextCursor.Partition
		req.Cursor = &next
	}
}
