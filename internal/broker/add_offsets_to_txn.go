package broker

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// AddOffsetsToTxn (25), versions 0 to 4: add a group's partition of __consumer_offsets to a transaction. Only
// producers that use transaction version 1 send this request (KIP-890).
//
//	2  PRODUCER_FENCED
//	3  flexible
//	4  TRANSACTION_ABORTABLE

func (b *Broker) addOffsetsToTxn(c *call, req *kmsg.AddOffsetsToTxnRequest) kmsg.Response {
	resp := kmsg.NewPtrAddOffsetsToTxnResponse()
	resp.ErrorCode = c.fencedCode(b.addOffsets(c, req), 2)
	return resp
}

func (b *Broker) addOffsets(c *call, req *kmsg.AddOffsetsToTxnRequest) error {
	if err := c.admitTransactional(acl.Write, req.TransactionalID); err != nil {
		return err
	}
	if err := c.session.authorize(acl.Read, acl.Group, req.Group); err != nil {
		return err
	}
	began := time.Now()
	// The offsets topic may not exist yet: producers send the FindCoordinator that creates it only later.
	topic, err := b.internalTopic(c.ctx, group.Topic)
	c.awaited(began)
	if err != nil {
		return err
	}
	if b.opts.TxnCoordinator.Image().TopicByID(topic.ID) == nil {
		return fmt.Errorf("%w: %s is being created", coordinator.ErrLoading, group.Topic)
	}
	t := txn.Transaction{ID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch}
	return b.addToTransaction(c, t, []txn.Partition{{Topic: group.Topic, Index: coordinator.PartitionFor(req.Group, int32(len(topic.Partitions)))}})
}
