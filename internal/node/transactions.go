package node

import (
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/binding"
	"github.com/chronik-stream/chronik/internal/coordinator/txnrpc"
)

const (
	// transactionWriteTimeout is how long a request waits for its record in __transaction_state to commit.
	transactionWriteTimeout = 5 * time.Second
	// minSegmentBytes is the lowest segment.bytes of a topic.
	minSegmentBytes = 1 << 20
)

// newTransactions returns the transaction coordinator, connected to those of the other nodes.
func (n *Node) newTransactions() *binding.Transactions {
	c := n.cfg
	topic := binding.TopicSettings{
		Partitions:        c.TransactionTopicPartitions,
		ReplicationFactor: c.TransactionTopicReplicationFactor,
		SegmentBytes:      max(c.TransactionTopicSegmentBytes, minSegmentBytes),
		WriteTimeout:      transactionWriteTimeout,
	}
	t := binding.NewTransactions(n.coordinatorOptions("transaction", topic), binding.TransactionSettings{
		MaxTimeout:      c.TransactionMaxTimeout,
		Expiration:      c.TransactionalIDExpiration,
		ExpirationCheck: c.TransactionalIDExpirationCheck,
		MinISR:          c.TransactionTopicMinISR,
		Verifies:        func() bool { return n.live.Config().TransactionVerification },
		Bytes:           memberMemory(n.memory, c.MemoryLimit),
	}, n.groups, txnrpc.NewClient(n.cluster.Conn))
	txnrpc.Register(n.cluster, t.Serve)
	return t
}
