package binding

import (
	"context"
	"errors"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replica"
	txnv1 "github.com/chronik-stream/chronik/proto/txn/v1"
)

var errUnknownPartition = errors.New("the partition is not in the transaction coordinator's metadata")

// Verify asks a transaction's coordinator, on any node, whether partitions belong to the transaction. In version 2
// the coordinator adds them. It returns one result per partition: nil, an error of package txn, or ErrUnavailable.
func (t *Transactions) Verify(ctx context.Context, of txn.Transaction, partitions []*replica.Partition) []error {
	if !of.Version2 && !t.settings.Verifies() {
		return make([]error, len(partitions))
	}
	node, err := t.coordinatorOf(of.ID)
	if err != nil {
		return fill(make([]error, len(partitions)), err)
	}
	req := &txnv1.Request{
		ProducerId: of.ProducerID, ProducerEpoch: int32(of.ProducerEpoch), Version2: of.Version2,
		Kind: &txnv1.Request_Verify{Verify: &txnv1.Verify{TransactionalId: []byte(of.ID)}},
	}
	for _, p := range partitions {
		req.Partitions = append(req.Partitions, &txnv1.Partition{TopicId: p.TopicID[:], Index: p.Index})
	}
	return t.call(ctx, node, req)
}

// coordinatorOf returns the node that coordinates a transactional id.
func (t *Transactions) coordinatorOf(id string) (int32, error) {
	if err := txn.CheckID(id); err != nil {
		return 0, err
	}
	if topic := t.Image().TopicByName(txn.Topic); topic != nil {
		if p := topic.Partitions[coordinator.PartitionFor(id, int32(len(topic.Partitions)))]; p.Leader != metadata.NoLeader {
			return p.Leader, nil
		}
	}
	return 0, unavailable("the transactional id has no coordinator")
}

// serveVerify sets the error of each partition of a request.
func (t *Transactions) serveVerify(ctx context.Context, req *txnv1.Request, errs []error) {
	of := txn.Transaction{
		ID:         string(req.GetVerify().GetTransactionalId()),
		ProducerID: req.GetProducerId(), ProducerEpoch: int16(req.GetProducerEpoch()), Version2: req.GetVersion2(),
	}
	// The topic id shows that this node knows the same incarnation of the topic as the leader. Otherwise it could
	// see the old one deleted, and skip the marker.
	img := t.Image()
	partitions := make([]txn.Partition, len(errs))
	for i, p := range req.GetPartitions() {
		id := topicID(p)
		if img.Partition(id, p.GetIndex()) == nil {
			fill(errs, errUnknownPartition)
			return
		}
		partitions[i] = txn.Partition{Topic: img.TopicByID(id).Name, Index: p.GetIndex()}
	}
	t.AwaitLoaded(ctx, of.ID)
	if of.Version2 {
		_, err := t.Handle(ctx, txn.Add{Transaction: of, Partitions: partitions})
		fill(errs, err)
		return
	}
	added, err := t.Partitions(ctx, of)
	for i, p := range partitions {
		errs[i] = err
		if err == nil && !added.Contains(p) {
			errs[i] = txn.ErrNotInTransaction
		}
	}
}
