package admin

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/wire"
)

// addLagSeconds asks the leaders for the lag in time. It stays unknown where a leader does not respond or does not
// support the request. Fetching the records instead would need permission to read them.
func (c *client) addLagSeconds(ctx context.Context, d *groupDescription) {
	type key struct {
		topic     string
		partition int32
	}
	set := func(p *groupPartition, seconds float64) {
		p.LagSeconds = &seconds
		if d.LagSeconds == nil || seconds > *d.LagSeconds {
			d.LagSeconds = &seconds
		}
	}
	lagging := map[key]*groupPartition{}
	req := kmsg.NewPtrListOffsetsRequest()
	for i := range d.Partitions {
		switch p := &d.Partitions[i]; {
		case p.Lag == nil:
		case *p.Lag == 0:
			set(p, 0)
		default:
			lagging[key{p.Topic, p.Partition}] = p
			askBacklogAge(req, p)
		}
	}
	if len(lagging) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.patience())
	defer cancel()
	for _, shard := range c.Kafka.RequestSharded(ctx, req) {
		if shard.Err != nil {
			continue
		}
		for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, r := range t.Partitions {
				k := key{t.Topic, r.Partition}
				if millis, ok := wire.BacklogAgeTag(&r.UnknownTags); ok && millis >= 0 && lagging[k] != nil {
					set(lagging[k], float64(millis)/1000)
					delete(lagging, k)
				}
			}
		}
	}
	if len(lagging) > 0 && d.LagSeconds != nil && *d.LagSeconds == 0 {
		d.LagSeconds = nil // 0 would claim that the group has caught up
	}
}

// askBacklogAge adds a partition to a request. The partitions of a topic must be added in a row.
func askBacklogAge(req *kmsg.ListOffsetsRequest, p *groupPartition) {
	if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.Topic {
		req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.Topic})
	}
	q, committed := kmsg.NewListOffsetsRequestTopicPartition(), int64(-1)
	if p.Committed != nil {
		committed = *p.Committed
	}
	q.Partition, q.Timestamp = p.Partition, -1
	wire.SetBacklogAgeTag(&q.UnknownTags, committed)
	t := &req.Topics[len(req.Topics)-1]
	t.Partitions = append(t.Partitions, q)
}

func secondsText(seconds *float64) string {
	if seconds == nil {
		return "-"
	}
	return fmt.Sprintf("%.1f", *seconds)
}
