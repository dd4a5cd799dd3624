package broker

import (
	"errors"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// This file contains the helpers that the transaction coordinator's APIs share.

// requireTransactions returns an error that names the remedy if the cluster has not enabled transactions.
func (b *Broker) requireTransactions() error {
	if err := b.ctl.Image().RequireFeature("transactions", metadata.TransactionVersion, 1); err != nil {
		return err
	}
	return nil
}

// admitTransactional returns an error unless the client may perform op on the transactional id, transactions
// are enabled, and the id is valid.
func (c *call) admitTransactional(op acl.Operation, id string) error {
	if err := c.session.authorize(op, acl.TransactionalID, id); err != nil {
		return err
	}
	if err := c.session.broker.requireTransactions(); err != nil {
		return err
	}
	return txn.CheckID(id)
}

// coordinate passes a request to the transaction coordinator. request is called with txn.NoProducerID, and again with
// an unused producer id if the coordinator needs one.
func (b *Broker) coordinate(c *call, request func(unusedID int64) txn.Request) (txn.Producer, error) {
	defer c.awaited(time.Now())
	p, err := b.opts.TxnCoordinator.Handle(c.ctx, request(txn.NoProducerID))
	if errors.Is(err, txn.ErrNeedsProducerID) {
		var id int64
		if id, err = b.allocateProducerID(c); err == nil {
			p, err = b.opts.TxnCoordinator.Handle(c.ctx, request(id))
		}
	}
	if err != nil {
		return txn.NoProducer, err
	}
	return p, nil
}

// allocateProducerID returns an unused producer id, or an error that every client retries.
func (b *Broker) allocateProducerID(c *call) (int64, error) {
	id, err := b.nextProducerID(c.ctx)
	if err != nil {
		b.warnLimited("cannot allocate producer id", "client_id", c.clientID, "error", err)
		return txn.NoProducerID, fmt.Errorf("%w: no producer id is available", coordinator.ErrLoading)
	}
	return id, nil
}

// addToTransaction adds partitions to a transaction. The caller must have checked that the coordinator's
// metadata image has them.
func (b *Broker) addToTransaction(c *call, t txn.Transaction, partitions []txn.Partition) error {
	defer c.awaited(time.Now())
	_, err := b.opts.TxnCoordinator.Handle(c.ctx, txn.Add{Transaction: t, Partitions: partitions})
	return err
}

// fencedCode is like code, but replaces PRODUCER_FENCED with INVALID_PRODUCER_EPOCH in versions before since.
func (c *call) fencedCode(err error, since int16) int16 {
	if errors.Is(err, txn.ErrFenced) && c.version < since {
		return codeInvalidProducerEpoch
	}
	return code(err)
}
