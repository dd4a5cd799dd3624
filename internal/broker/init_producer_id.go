package broker

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// InitProducerId (22), versions 0 to 5: a producer id and epoch.
//   - 2: flexible.
//   - 3: the producer's current id and epoch (KIP-360).
//   - 4: PRODUCER_FENCED.
//   - 5: TRANSACTION_ABORTABLE.
//
// With a transactional id the request goes to its coordinator, which fences earlier producers and aborts their
// transaction. Any broker serves an idempotent producer, which gets a new id with epoch 0 even if it sends its
// previous id. Ids are never reused, so a new one fences nothing and loses nothing.

// producerIDs allocates ids from the block that the controller assigned to this broker. mu guards the block.
// One request at a time fetches a new block, while the others wait on asking.
type producerIDs struct {
	asking chan struct{} // capacity 1; full while a request is calling the controller

	mu        sync.Mutex
	next, end int64
}

// take returns the next id, or false if the block is exhausted. If the next id is below floor, it discards the
// rest of the block, because another cluster may have issued those ids.
func (p *producerIDs) take(floor int64) (int64, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next < floor {
		p.next = p.end
	}
	if p.next == p.end {
		return 0, false
	}
	p.next++
	return p.next - 1, true
}

func (b *Broker) initProducerID(c *call, req *kmsg.InitProducerIDRequest) kmsg.Response {
	p, err := b.initProducer(c, req)
	resp := kmsg.NewPtrInitProducerIDResponse()
	resp.ErrorCode, resp.ProducerID, resp.ProducerEpoch = c.fencedCode(err, 4), p.ID, p.Epoch
	return resp
}

func (b *Broker) initProducer(c *call, req *kmsg.InitProducerIDRequest) (txn.Producer, error) {
	had := txn.NoProducer
	if c.version >= 3 {
		had = txn.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}
	}
	if err := b.admitProducer(c, req.TransactionalID); err != nil {
		return txn.NoProducer, err
	}
	if (had.ID == -1) != (had.Epoch == -1) {
		return txn.NoProducer, errInvalidRequest
	}
	if req.TransactionalID != nil {
		timeout := time.Duration(req.TransactionTimeoutMillis) * time.Millisecond
		floor := b.ctl.Image().ProducerIDFloor()
		return b.coordinate(c, func(unusedID int64) txn.Request {
			return txn.Init{ID: *req.TransactionalID, Timeout: timeout, Producer: had, Floor: floor, UnusedID: unusedID}
		})
	}
	defer c.awaited(time.Now())
	id, err := b.allocateProducerID(c)
	if err != nil {
		return txn.NoProducer, err
	}
	return txn.Producer{ID: id}, nil
}

// admitProducer returns an error if the client may not get a producer id.
func (b *Broker) admitProducer(c *call, transactionalID *string) error {
	if transactionalID == nil {
		return c.session.authorizeProducer()
	}
	if err := b.requireTransactions(); err != nil {
		b.rejectedTransactional(c, *transactionalID, err) // log the remedy, because the response has no message field
		return errInvalidRequest
	}
	return c.admitTransactional(acl.Write, *transactionalID)
}

// nextProducerID takes an id from the block, and requests a new block if necessary.
func (b *Broker) nextProducerID(ctx context.Context) (int64, error) {
	p := &b.producerIDs
	for {
		if id, ok := p.take(b.ctl.Image().ProducerIDFloor()); ok {
			return id, nil
		}
		select {
		case p.asking <- struct{}{}:
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
		err := b.nextBlock(ctx)
		<-p.asking
		if err != nil {
			return 0, err
		}
	}
}

// nextBlock requests a block from the controller, unless another request has obtained one in the meantime.
func (b *Broker) nextBlock(ctx context.Context) error {
	p := &b.producerIDs
	p.mu.Lock()
	left := p.end - p.next
	p.mu.Unlock()
	if left > 0 {
		return nil
	}
	var epoch int64
	if br := b.ctl.Image().Broker(b.opts.NodeID); br != nil {
		epoch = br.Epoch
	}
	response, err := b.ctl.Submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_AllocateProducerIds{
		AllocateProducerIds: &clusterv1.AllocateProducerIds{BrokerId: b.opts.NodeID, BrokerEpoch: epoch},
	}})
	if err == nil {
		err = metadata.AnswerError(response)
	}
	if err != nil {
		return err
	}
	block := response.GetAllocateProducerIds()
	p.mu.Lock()
	p.next, p.end = block.GetFirst(), block.GetFirst()+int64(block.GetCount())
	p.mu.Unlock()
	return nil
}
