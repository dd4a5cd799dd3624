package floor

import (
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"strconv"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (c *conn) slow(key, ver int, corr int32, body []byte) error {
	req := kmsg.RequestForKey(int16(key))
	if req == nil {
		return fmt.Errorf("key %d", key)
	}
	if key == 18 && ver > 3 {
		ver = 0
		r := kmsg.NewPtrApiVersionsResponse()
		r.ErrorCode = 35
		for k, v := range keys {
			r.ApiKeys = append(r.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: int16(k), MinVersion: v[0], MaxVersion: v[1]})
		}
		return c.reply(corr, r)
	}
	req.SetVersion(int16(ver))
	if req.IsFlexible() {
		body = body[1:]
	}
	if err := req.ReadFrom(body); err != nil {
		return fmt.Errorf("key %d v%d: %w", key, ver, err)
	}
	resp := req.ResponseKind()
	resp.SetVersion(int16(ver))
	host, ps, _ := net.SplitHostPort(*addr)
	port, _ := strconv.Atoi(ps)
	switch r := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		for k, v := range keys {
			x := kmsg.NewApiVersionsResponseApiKey()
			x.ApiKey, x.MinVersion, x.MaxVersion = int16(k), v[0], v[1]
			r.ApiKeys = append(r.ApiKeys, x)
		}
	case *kmsg.MetadataResponse:
		q := req.(*kmsg.MetadataRequest)
		bk := kmsg.NewMetadataResponseBroker()
		bk.NodeID, bk.Host, bk.Port = 1, host, int32(port)
		r.Brokers = append(r.Brokers, bk)
		r.ControllerID = 1
		id := "floor"
		r.ClusterID = &id
		var names []string
		if len(q.Topics) == 0 {
			tmu.RLock()
			for n := range topics {
				names = append(names, n)
			}
			tmu.RUnlock()
		}
		for _, t := range q.Topics {
			if t.Topic != nil {
				names = append(names, *t.Topic)
			}
		}
		for _, n := range names {
			t := getTopic([]byte(n))
			x := kmsg.NewMetadataResponseTopic()
			n := n
			x.Topic = &n
			if t == nil {
				x.ErrorCode = 3
			} else {
				x.TopicID = t.id
				for i := range t.parts {
					p := kmsg.NewMetadataResponseTopicPartition()
					p.Partition, p.Leader, p.LeaderEpoch, p.Replicas, p.ISR = int32(i), 1, 0, []int32{1}, []int32{1}
					x.Partitions = append(x.Partitions, p)
				}
			}
			r.Topics = append(r.Topics, x)
		}
	case *kmsg.CreateTopicsResponse:
		for _, t := range req.(*kmsg.CreateTopicsRequest).Topics {
			x := kmsg.NewCreateTopicsResponseTopic()
			x.Topic = t.Topic
			if getTopic([]byte(t.Topic)) != nil {
				x.ErrorCode = 36
			} else {
				tt := mkTopic(t.Topic, int(t.NumPartitions))
				x.TopicID = tt.id
				x.NumPartitions = int32(len(tt.parts))
				x.ReplicationFactor = 1
			}
			r.Topics = append(r.Topics, x)
		}
	case *kmsg.DeleteTopicsResponse:
		q := req.(*kmsg.DeleteTopicsRequest)
		for _, n := range q.TopicNames {
			x := kmsg.NewDeleteTopicsResponseTopic()
			n := n
			x.Topic = &n
			tmu.Lock()
			if t := topics[n]; t != nil {
				for _, p := range t.parts {
					os.Remove(p.f.Name())
					p.f.Close()
				}
				delete(topics, n)
			} else {
				x.ErrorCode = 3
			}
			tmu.Unlock()
			r.Topics = append(r.Topics, x)
		}
	case *kmsg.ListOffsetsResponse:
		for _, t := range req.(*kmsg.ListOffsetsRequest).Topics {
			x := kmsg.NewListOffsetsResponseTopic()
			x.Topic = t.Topic
			tt := getTopic([]byte(t.Topic))
			for _, p := range t.Partitions {
				y := kmsg.NewListOffsetsResponseTopicPartition()
				y.Partition = p.Partition
				if tt == nil || int(p.Partition) >= len(tt.parts) {
					y.ErrorCode = 3
				} else if p.Timestamp == -1 {
					pp := tt.parts[p.Partition]
					pp.mu.Lock()
					y.Offset = pp.next
					pp.mu.Unlock()
				} else {
					y.Offset = 0
				}
				y.LeaderEpoch = 0
				x.Partitions = append(x.Partitions, y)
			}
			r.Topics = append(r.Topics, x)
		}
	case *kmsg.InitProducerIDResponse:
		r.ProducerID = pids.Add(1)
	default:
		return fmt.Errorf("key %d", key)
	}
	return c.reply(corr, resp)
}

var pids atomic.Int64

func (c *conn) reply(corr int32, r kmsg.Response) error {
	start := len(c.out)
	c.out = append(c.out, 0, 0, 0, 0)
	c.out = ap32(c.out, corr)
	if r.IsFlexible() && r.Key() != 18 {
		c.out = append(c.out, 0)
	}
	c.out = r.AppendTo(c.out)
	binary.BigEndian.PutUint32(c.out[start:], uint32(len(c.out)-start-4))
	return nil
}
