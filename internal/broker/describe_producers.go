package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/security/acl"
)

// DescribeProducers (key 61), version 0, at any replica of each partition: the producer ids that the
// log knows, in order, each with its epoch, its last sequence and the open transaction. An id that
// has been silent for producer.id.expiration.ms is not among them. If a request names a partition again, the repeated one is
// answered if it has few producers, else it is INVALID_REQUEST.
func (b *Broker) describeProducers(c *call, req *kmsg.DescribeProducersRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeProducersResponse()
	producers := map[topicPartition]int{} // of the partitions that have been answered
	for _, t := range req.Topics {
		rt := kmsg.NewDescribeProducersResponseTopic()
		rt.Topic = t.Topic
		refused := c.session.authorize(acl.Read, acl.Topic, t.Topic)
		for _, index := range t.Partitions {
			if refused != nil {
				rt.Partitions = append(rt.Partitions, noProducers(index, refused))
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

// fewProducers is the number of producers up to which a repeated partition is answered. So many fit into the memory that is
// taken for each element of a request.
const fewProducers = answerBytes / 80

func (b *Broker) producersOf(topic string, index int32) kmsg.DescribeProducersResponseTopicPartition {
	p, err := b.o.Replicas.ByName([]byte(topic), index)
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
