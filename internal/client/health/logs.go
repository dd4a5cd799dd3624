package health

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/wire"
)

// logsRequest requests the state of the logs that a node leads. Only the leader knows that a log is unusable.
func logsRequest(led []kmsg.ListOffsetsRequestTopic) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID, req.Topics = -1, led
	req.UnknownTags.Set(wire.TagUnreadable, []byte{})
	req.UnknownTags.Set(wire.TagOverdueTransaction, []byte{})
	req.UnknownTags.Set(wire.TagStuckQueues, []byte{})
	return req
}

// collectLogs adds the logs of the leaders that respond. Unlike collectReports, it needs no cluster permission.
func (s *Status) collectLogs(ctx context.Context, cl *kgo.Client, patience time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var all sync.WaitGroup
	var mu sync.Mutex
	for _, n := range s.Nodes {
		if n.Fenced || len(s.led[n.ID]) == 0 {
			continue
		}
		all.Go(func() {
			if resp, err := logsRequest(s.led[n.ID]).RequestWith(ctx, cl.Broker(int(n.ID))); err == nil {
				mu.Lock()
				defer mu.Unlock()
				s.addLogs(resp)
			}
		})
	}
	all.Wait()
}

// addLogs adds the response to a logsRequest.
func (s *Status) addLogs(resp *kmsg.ListOffsetsResponse) {
	s.addStuckQueues(&resp.UnknownTags)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			name := fmt.Sprintf("%s-%d", t.Topic, p.Partition)
			if p.ErrorCode == kerr.KafkaStorageError.Code {
				s.Offline = append(s.Offline, name)
				s.reported = append(s.reported, problem.OfflineLog(t.Topic, p.Partition))
			}
			p.UnknownTags.Each(func(tag uint32, value []byte) {
				switch tag {
				case wire.TagUnreadable:
					s.Unreadable = append(s.Unreadable, name)
					s.reported = append(s.reported, problem.UnreadableRecords(t.Topic, p.Partition))
				case wire.TagOverdueTransaction:
					s.addOverdue(t.Topic, p.Partition, value)
				}
			})
		}
	}
	slices.Sort(s.Offline)
	slices.Sort(s.Unreadable)
}
