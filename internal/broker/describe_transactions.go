package broker

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// DescribeTransactions (65), version 0: the state of transactional ids. Topics that the client may not describe are
// left out. An id that the request repeats is described once.

func (b *Broker) describeTransactions(c *call, req *kmsg.DescribeTransactionsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeTransactionsResponse()
	seen := map[string]bool{}
	for _, id := range req.TransactionalIDs {
		if !seen[id] {
			seen[id] = true
			resp.TransactionStates = append(resp.TransactionStates, b.describeTransaction(c, id))
		}
	}
	return resp
}

func (b *Broker) describeTransaction(c *call, id string) kmsg.DescribeTransactionsResponseTransactionState {
	var md txn.Metadata
	err := c.admitTransactional(acl.Describe, id)
	if err == nil {
		began := time.Now()
		md, err = b.opts.TxnCoordinator.Describe(c.ctx, id)
		c.awaited(began)
	}
	d := kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id, ErrorCode: code(err)}
	if err != nil {
		return d
	}
	d.State, d.TimeoutMillis, d.StartTimestamp = md.State.String(), md.TimeoutMillis, md.StartMillis
	d.ProducerID, d.ProducerEpoch = md.Producer.ID, md.Producer.Epoch
	for topic, indexes := range md.Partitions.ByTopic {
		if c.session.allowed(acl.Describe, acl.Topic, topic) {
			d.Topics = append(d.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: topic, Partitions: indexes})
		}
	}
	return d
}
