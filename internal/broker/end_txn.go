package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// EndTxn (26), versions 0 to 5: commit or abort a transaction. The response is sent once the decision is
// committed to the transaction log. It does not wait for the transaction markers.
//
//	2  PRODUCER_FENCED
//	3  flexible
//	4  TRANSACTION_ABORTABLE
//	5  transaction version 2: the response has the next epoch (KIP-890)

func (b *Broker) endTxn(c *call, req *kmsg.EndTxnRequest) kmsg.Response {
	t := txn.Transaction{ID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch, Version2: c.version >= 5}
	next, err := txn.NoProducer, c.admitTransactional(acl.Write, t.ID)
	if err == nil {
		next, err = b.coordinate(c, func(unusedID int64) txn.Request {
			return txn.End{Transaction: t, Commit: req.Commit, UnusedID: unusedID}
		})
	}
	resp := kmsg.NewPtrEndTxnResponse()
	resp.ErrorCode, resp.ProducerID, resp.ProducerEpoch = c.fencedCode(err, 2), next.ID, next.Epoch
	return resp
}
