package broker

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// AddPartitionsToTxn (24), versions 0 to 5: add partitions to a transaction. Producers send this request only
// under transaction version 1 (KIP-890). If one partition is rejected, none is added.
//
//	2  PRODUCER_FENCED
//	3  flexible
//	4  for brokers only: several transactions, and verification without adding (KIP-890)
//	5  TRANSACTION_ABORTABLE
//
// Chronik's brokers do not send versions 4 and 5. They reach the coordinator through the Raft port instead.

func (b *Broker) addPartitionsToTxn(c *call, req *kmsg.AddPartitionsToTxnRequest) kmsg.Response {
	if c.version >= 4 {
		return b.addPartitionsForBroker(c, req)
	}
	var partitions []txn.Partition
	var codes []int16
	rejected := c.admitTransactional(acl.Write, req.TransactionalID)
	for _, t := range req.Topics {
		err := rejected
		if err == nil {
			err = c.session.authorize(acl.Write, acl.Topic, t.Topic)
		}
		if err == nil && b.ctl.Image().IsInternalTopic(t.Topic) {
			err = metadata.Errorf(codeTopicAuthorizationFailed, "clients cannot write to internal topics")
		}
		for _, index := range t.Partitions {
			partitions, codes = append(partitions, txn.Partition{Topic: t.Topic, Index: index}), append(codes, code(err))
		}
	}
	b.addPartitions(c, txn.Transaction{ID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch}, false, partitions, codes)
	resp := kmsg.NewPtrAddPartitionsToTxnResponse()
	for _, t := range req.Topics {
		rt := kmsg.AddPartitionsToTxnResponseTopic{Topic: t.Topic}
		for _, index := range t.Partitions {
			rt.Partitions = append(rt.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: index, ErrorCode: codes[0]})
			codes = codes[1:]
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

func (b *Broker) addPartitionsForBroker(c *call, req *kmsg.AddPartitionsToTxnRequest) kmsg.Response {
	resp := kmsg.NewPtrAddPartitionsToTxnResponse()
	err := c.session.authorizeCluster(acl.ClusterAction)
	if err == nil {
		err = b.requireTransactions()
	}
	resp.ErrorCode = code(err)
	if err != nil {
		return resp
	}
	for _, tx := range req.Transactions {
		var partitions []txn.Partition
		for _, t := range tx.Topics {
			for _, index := range t.Partitions {
				partitions = append(partitions, txn.Partition{Topic: t.Topic, Index: index})
			}
		}
		codes := slices.Repeat([]int16{code(txn.CheckID(tx.TransactionalID))}, len(partitions))
		b.addPartitions(c, txn.Transaction{ID: tx.TransactionalID, ProducerID: tx.ProducerID, ProducerEpoch: tx.ProducerEpoch}, tx.VerifyOnly, partitions, codes)
		result := kmsg.AddPartitionsToTxnResponseTransaction{TransactionalID: tx.TransactionalID}
		for _, t := range tx.Topics {
			rt := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: t.Topic}
			for _, index := range t.Partitions {
				rt.Partitions = append(rt.Partitions, kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{Partition: index, ErrorCode: codes[0]})
				codes = codes[1:]
			}
			result.Topics = append(result.Topics, rt)
		}
		resp.Transactions = append(resp.Transactions, result)
	}
	return resp
}

// addPartitions adds or verifies the partitions of one transaction. codes is parallel to partitions, and each
// element that is still codeNone receives its partition's result.
func (b *Broker) addPartitions(c *call, t txn.Transaction, verifyOnly bool, partitions []txn.Partition, codes []int16) {
	img := b.opts.TxnCoordinator.Image()
	for i, p := range partitions {
		if topic := img.TopicByName(p.Topic); codes[i] == codeNone && (topic == nil || img.Partition(topic.ID, p.Index) == nil) {
			codes[i] = codeUnknownTopicOrPartition
		}
	}
	var added txn.Partitions
	var result int16
	switch {
	case len(partitions) == 0:
	case slices.ContainsFunc(codes, func(c int16) bool { return c != codeNone }):
		result = codeOperationNotAttempted
	case verifyOnly:
		var err error
		began := time.Now()
		added, err = b.opts.TxnCoordinator.Partitions(c.ctx, t)
		c.awaited(began)
		result = code(err)
	default:
		result = c.fencedCode(b.addToTransaction(c, t, partitions), 2)
	}
	for i, p := range partitions {
		if codes[i] == codeNone {
			codes[i] = result
		}
		if codes[i] == codeNone && verifyOnly && !added.Contains(p) {
			codes[i] = codeTransactionAbortable
		}
	}
}
