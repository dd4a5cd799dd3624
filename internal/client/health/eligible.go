package health

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// Eligible are the replicas of a partition that may lead it although they are not in sync.
type Eligible struct {
	Replicas  []int32 // they lack nothing
	LastKnown []int32 // they led when the last in-sync replica was lost
	Restoring bool    // the partition is being restored, so a new leader reads missing records from the backup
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
	leaderless := false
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
				all[*t.Topic][p.Partition] = Eligible{Replicas: p.EligibleLeaderReplicas, LastKnown: p.LastKnownELR}
				leaderless = leaderless || p.LeaderID < 0
			}
		}
		if resp.NextCursor == nil {
			if leaderless {
				markRestoring(ctx, ask, all)
			}
			return all
		}
		next := kmsg.NewDescribeTopicPartitionsRequestCursor()
		next.Topic, next.Partition = resp.NextCursor.Topic, resp.NextCursor.Partition
		req.Cursor = &next
	}
}

// markRestoring sets Eligible.Restoring for leaderless partitions. After an error, they keep the warnings about lost records.
func markRestoring(ctx context.Context, ask kmsg.Requestor, all map[string]map[int32]Eligible) {
	resp, err := client.Call(ctx, ask, &adminv1.Request{Operation: &adminv1.Request_DescribeRestores{DescribeRestores: &adminv1.DescribeRestoresRequest{}}})
	if err != nil {
		return
	}
	for _, t := range resp.GetDescribeRestores().GetTopics() {
		for _, p := range t.GetPending() {
			if e, found := all[t.GetTopic()][p.GetPartition()]; found && p.GetLeader() < 0 {
				e.Restoring = true
				all[t.GetTopic()][p.GetPartition()] = e
			}
		}
	}
}
