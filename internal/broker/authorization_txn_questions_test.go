package broker

import "github.com/twmb/franz-go/pkg/kmsg"

// The questions about transactions use a producer id that no transactional id has, so that they change nothing. A
// client with the permissions gets INVALID_PRODUCER_ID_MAPPING.
const strayProducer = 1 << 40

func askForTransactionCoordinator(*rightsWorld, int16) kmsg.Request {
	return &kmsg.FindCoordinatorRequest{CoordinatorType: coordinatorOfTransactions, CoordinatorKey: seen, CoordinatorKeys: []string{seen, hidden}}
}

func askForTransactionalProducer(*rightsWorld, int16) kmsg.Request {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = kmsg.StringPtr(seen), 60_000
	return req
}

func askToAddPartitions(w *rightsWorld, _ int16) kmsg.Request {
	req := &kmsg.AddPartitionsToTxnRequest{TransactionalID: seen, ProducerID: strayProducer}
	w.nameTopics(req, seen, hidden)
	req.Transactions = []kmsg.AddPartitionsToTxnRequestTransaction{{TransactionalID: seen, ProducerID: strayProducer}}
	w.nameTopics(&req.Transactions[0], seen, hidden)
	return req
}

func askToAddOffsets(*rightsWorld, int16) kmsg.Request {
	return &kmsg.AddOffsetsToTxnRequest{TransactionalID: seen, ProducerID: strayProducer, Group: seen}
}

func askToEndTransaction(*rightsWorld, int16) kmsg.Request {
	return &kmsg.EndTxnRequest{TransactionalID: seen, ProducerID: strayProducer}
}

func askToWriteMarkers(w *rightsWorld, _ int16) kmsg.Request {
	req := &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: strayProducer}}}
	w.nameTopics(&req.Markers[0], gone)
	return req
}

func askToCommitInTransaction(w *rightsWorld, _ int16) kmsg.Request {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.Group = seen, strayProducer, seen
	w.nameTopics(req, seen, hidden, gone)
	return req
}

func askToDescribeTransactions(*rightsWorld, int16) kmsg.Request {
	return &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{seenOngoing, hidden, gone}}
}

func askToListTransactions(*rightsWorld, int16) kmsg.Request {
	return kmsg.NewPtrListTransactionsRequest()
}

// seenOngoing is a transactional id with an ongoing transaction on the topics seen and hidden.
const seenOngoing = seen + "-ongoing"

// transactions creates the transactional ids that the questions are about.
func (w *rightsWorld) transactions() {
	super := w.as(rightsSuper)
	newTxnClient(super, seen)
	newTxnClient(super, hidden)
	p := newTxnClient(super, seenOngoing)
	wantEqual(w.t, "a long transaction", []any{p.init(5, 900_000), p.add(3, seen, 0), p.add(3, hidden, 0)}, "[0 [0] [0]]")
	w.until("all transaction coordinators", func(super *rawConn) bool {
		return do[*kmsg.ListTransactionsResponse](super, kmsg.NewPtrListTransactionsRequest(), 0).ErrorCode == codeNone
	})
}
