package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// TxnOffsetCommit (28), versions 0 to 6, at the group's coordinator. The offsets take effect with the transaction's
// commit marker.
//
//	2   the leader epoch of the offset (KIP-320)
//	3   the member and its generation, which fence a consumer that has lost its partitions (KIP-447)
//	4   TRANSACTION_ABORTABLE (KIP-890)
//	5   transaction version 2: the request adds the offsets partition to the transaction
//	6   topics by id, and GROUP_ID_NOT_FOUND or STALE_MEMBER_EPOCH instead of ILLEGAL_GENERATION (KIP-1319)

func (b *Broker) txnOffsetCommit(c *call, req *kmsg.TxnOffsetCommitRequest) kmsg.Response {
	rejected := c.session.authorize(acl.Write, acl.TransactionalID, req.TransactionalID)
	if rejected == nil {
		rejected = c.session.authorize(acl.Read, acl.Group, req.Group)
	}
	if rejected == nil {
		rejected = b.requireTransactions()
	}
	p := b.planCommit(c, plainTopics(req.Topics), c.version >= 6, rejected)
	if len(p.offsets) > 0 {
		began := time.Now()
		p.responded(b.commitInTransaction(c, req, p.offsets))
		c.awaited(began)
	}
	resp := kmsg.NewPtrTxnOffsetCommitResponse()
	for _, t := range p.resp.Topics {
		topic := kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, part := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition{
				Partition: part.Partition, ErrorCode: txnOffsetCode(part.ErrorCode, c.version),
			})
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// plainTopics converts the offsets to those of an OffsetCommit request.
func plainTopics(topics []kmsg.TxnOffsetCommitRequestTopic) []kmsg.OffsetCommitRequestTopic {
	plain := make([]kmsg.OffsetCommitRequestTopic, len(topics))
	for i, t := range topics {
		plain[i].Topic, plain[i].TopicID = t.Topic, t.TopicID
		for _, p := range t.Partitions {
			plain[i].Partitions = append(plain[i].Partitions, kmsg.OffsetCommitRequestTopicPartition{
				Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata,
			})
		}
	}
	return plain
}

// commitInTransaction verifies the transaction, writes the offsets and waits until their records are committed.
func (b *Broker) commitInTransaction(c *call, req *kmsg.TxnOffsetCommitRequest, offsets []group.Offset) group.CommitAnswer {
	txn := Transaction{ID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch, Version2: c.version >= 5}
	guard, err := b.verifyOffsets(c.ctx, txn, req.Group)
	if err != nil {
		return group.CommitAnswer{Err: err}
	}
	commit := group.CommitRequest{
		Group: req.Group, MemberID: req.MemberID, InstanceID: req.InstanceID, Generation: req.Generation,
		RetentionMillis: -1, Offsets: offsets, FromJava: c.session.isJava(),
		Transaction: &coordinator.Transaction{
			ProducerID: txn.ProducerID, ProducerEpoch: txn.ProducerEpoch,
			Rules: producers.Rules{Guard: guard, Version2: txn.Version2, Unsequenced: true},
		},
	}
	result := make(chan group.CommitAnswer, 1)
	response := func(a group.CommitAnswer) { result <- a }
	b.opts.Groups.SubmitWrite(req.Group,
		func(m *group.Machine, now coordinator.Now) coordinator.Result { return m.Commit(now, commit, response) },
		func(err error) { response(group.CommitAnswer{Err: err}) })
	select {
	case a := <-result:
		return a
	case <-c.ctx.Done():
		return group.CommitAnswer{Err: coordinator.ErrTimedOut}
	}
}

// verifyOffsets checks with the transaction coordinator that the group's partition belongs to the transaction, as
// Produce does for a data partition. The guard is nil if the transaction already has offsets there.
func (b *Broker) verifyOffsets(ctx context.Context, txn Transaction, groupID string) (*replica.Guard, error) {
	if b.opts.Transactions == nil {
		return nil, errTransactions
	}
	p, err := b.opts.Groups.Partition(groupID)
	if err != nil {
		return nil, err
	}
	guard, err := p.Guard(txn.ProducerID, txn.ProducerEpoch, record.NoSequence)
	switch {
	case errors.Is(err, storage.ErrInvalidProducerEpoch):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("%w: %w", coordinator.ErrNotCoordinator, err)
	case guard == nil:
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, maxVerifyWait)
	defer cancel()
	if err = b.opts.Transactions.Verify(ctx, txn, []*replica.Partition{p})[0]; err == nil {
		return guard, nil
	}
	// The transaction coordinator's NOT_COORDINATOR must not send the client to look for another group coordinator.
	if err = verificationError(err, minAbortableProduce); errors.Is(err, errUnverified) {
		err = coordinator.ErrLoading
	}
	return nil, err
}

// txnOffsetCode replaces an error code that a version's clients do not know.
func txnOffsetCode(code, version int16) int16 {
	switch {
	case code == codeCoordinatorLoadInProgress && version < 2: // Java clients before 2.0 do not retry it (KAFKA-7296)
		return codeCoordinatorNotAvailable
	case code == codeTransactionAbortable && version < 4:
		return codeInvalidTxnState
	case (code == codeGroupIDNotFound || code == codeStaleMemberEpoch) && version < 6:
		return codeIllegalGeneration
	}
	return code
}
