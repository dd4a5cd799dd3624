// Package txn is the state machine of the transaction coordinator. It runs on the partitions of __transaction_state
// (package coordinator), does no I/O and reads no clock.
//
// # Transaction path
//
//  1. Before a transaction's first batch for a partition, the leader takes a guard and verifies the transaction
//     with the coordinator (broker/produce_txn.go, coordinator/txnrpc/txnrpc.go).
//  2. The log appends the batch unless a marker has voided the guard. The last stable offset stops there
//     (storage/producers/check.go, storage/producers/transactions.go).
//  3. The coordinator responds to EndTxn when its decision is committed in __transaction_state
//     (coordinator/txn/rules.go, coordinator/txn/machine.go).
//  4. The coordinator retries the markers until all are committed. The producer's next transaction waits for
//     that (coordinator/binding/markers.go).
//  5. An abort marker adds an entry to the transaction index, from which fetches list aborted ranges
//     (storage/aborted.go).
//
// # States
//
//	Empty ──▶ Ongoing ──▶ PrepareCommit ──▶ CompleteCommit ──▶ Ongoing or Empty
//	                  └─▶ PrepareAbort  ──▶ CompleteAbort  ──▶ Ongoing or Empty
//
// A Prepare record is the decision. When it has committed, the machine hands out the transaction's Markers, and
// when those are written it records Complete. The markers follow from the state and not from a request, so they are
// also sent after a reply has timed out, and by a coordinator that takes over.
//
// Requests that need the next state wait in the machine. Their record shares a batch with the Complete record, so
// back-to-back transactions take four sequential flushes each: Ongoing, the data, Prepare and the markers.
//
// # Epochs
//
// The version of a request selects its rules (KIP-890). In version 1 only InitProducerId and a timeout bump the
// producer epoch. In version 2 EndTxn bumps it too, so that a late request cannot affect the next transaction. After
// a bump, Metadata.Bump records what the holder of the previous epoch may still do.
//
// No producer gets the highest epoch, which is reserved for the markers of its last transaction. The machine cannot
// allocate the producer id that follows. It returns ErrNeedsProducerID, and the caller repeats the request with one.
//
// # Files
//
// rules.go has the transitions as pure functions of Metadata. change.go turns them into records, timers and
// replies, and machine.go holds the state. expiry.go and usage.go bound the memory, and clock.go handles jumps of the
// wall clock.
package txn
