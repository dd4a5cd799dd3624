// Package relay carries new records to followers in other zones through the object store, because cloud providers
// charge for traffic between zones, but not for traffic to and from the store.
//
//	leader                                        follower in another zone
//	Hold: copies the batches into the open object
//	uploads the object
//	Stage                                    ->   downloads its range, verifies it, and keeps it in memory
//	Append, and deletes the object
//	Tickets: batch headers and positions     ->   Redeem: rebuilds the batches, which are appended as usual
//
// Every replica writes the ordinary log, and nothing durable refers to an object. All waiting for the store precedes the
// append, so the store delays no replication stream and no high watermark. Any failure only makes the bytes travel on
// the replication stream: a leader sends each ticket once, and answers a repeated fetch with the batch itself.
//
// An object has the payloads of batches, without their headers, which the append changes. It has one range for each
// follower, which followers with the same batches share.
//
// # Order
//
// Objects become ready in the order of their creation, and each held group takes a turn in its partition. So does a direct
// append while the partition has held groups. Every wait is for something that the leader has read earlier, so none deadlocks.
//
// # Goroutines
//
// Run starts one goroutine for each object, which starts others for its uploads and Stage calls. Further ones probe a
// failed path, expire tickets and staged records, and sweep the store. A Queue has a goroutine while it has steps.
package relay
