// Package txn is the state machine of the transaction coordinator. It runs on the partitions of __transaction_state
// (package coordinator), does no I/O and reads no clock.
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
