package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/security/acl"
)

// DescribeProducers (key 61), version 0, at any replica of each partition: the producer ids that the log knows,
// sorted, each with its epoch, its last sequence and its open transaction. An id that has been idle for
// producer.id.expiration.ms is not listed.
//
// A partition that the request repeats is described again if it has at most fewProducers producers, and
// otherwise gets INVALID_REQUEST.
func (b *Broker) describeProducers(c *call, req *kmsg.DescribeProducersRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeProducersResponse()
	producers := map[topicPartition]int{} // producer counts of the partitions described so far
	for _, t := range req.Topics {
		rt := kmsg.NewDescribeProducersResponseTopic()
		rt.Topic = t.Topic
		rejected := c.session.authorize(acl.Read, acl.Topic, t.Topic)
		for _, index := range t.Partitions {
			if rejected != nil {
				rt.Partitions = append(rt.Partitions, noProducers(index, rejected))
				continue
			}
			tp := topicPartition{t.Topic, index}
			if producers[tp] > fewProducers {
				rt.Partitions = append(rt.Partitions, noProducers(index, errTwice))
				continue
			}
			r := b.producersOf(t.Topic, index)
			producers[tp] = len(r.ActiveProducers)
			rt.Partitions = append(rt.Partitions, r)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// fewProducers is the most producers that a partition may have for one request to describe it more than once.
// That many producers fit into the memory that is reserved for each element of a request.
const fewProducers = responseBytes / 80

func (b *Broker) producersOf(topic string, index int32) kmsg.DescribeProducersResponseTopicPartition {
	p, err := b.opts.Replicas.ByName([]byte(topic), index)
	if err != nil {
		return noProducers(index, err)
	}
	active, err := p.Producers()
	if err != nil {
		return noProducers(index, err)
	}
	r := kmsg.NewDescribeProducersResponseTopicPartition()
	r.Partition = index
	for _, s := range active {
		a := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
		a.ProducerID, a.ProducerEpoch = s.ProducerID, int32(s.Epoch)
		a.LastSequence, a.LastTimestamp = s.LastSequence, s.LastTimestamp
		a.CoordinatorEpoch, a.CurrentTxnStartOffset = s.CoordinatorEpoch, s.TxnStartOffset
		r.ActiveProducers = append(r.ActiveProducers, a)
	}
	return r
}

func noProducers(index int32, err error) kmsg.DescribeProducersResponseTopicPartition {
	r := kmsg.NewDescribeProducersResponseTopicPartition()
	r.Partition, r.ErrorCode, r.ErrorMessage = index, code(err), message(err)
	return r
}
