// Package replication transfers partition records from leaders to followers, over streams that the followers
// open on the Raft port.
//
//	follower                                leader
//	Fetch: new and changed partitions  ->   records each log end offset; the high watermark advances
//	                                        waits until a log grows or there is other news
//	writes, flushes                    <-   Records, followed by the batches from the leader's files
//	Fetch: the new log end offsets     ->   ...
//
// An append wakes the stream that waits for it. The next Fetch acknowledges what the follower has flushed. If
// the flush is slow, the follower requests more immediately and acknowledges later. Package replica decides
// what happens to the logs.
//
// For each of its data directories, a follower has at most two streams to a leader: one for replicas that are in
// sync or nearly so, and one for replicas that are catching up. Only the second is throttled, and new replicas leave
// the disk to clients most of the time (joining.go). A partition that cannot be fetched does not affect the others;
// it is retried with a growing backoff. A follower that receives nothing for a while opens a new stream.
//
// For the first directory, the first kind of stream stays open between all active brokers, even without partitions,
// because writes wait for the followers after a leader change. Its responses also show that the link between two
// brokers works (replica/links.go).
//
// The leader sends new batches from its files without reading them, and verifies those for replicas that catch up.
// The follower checks all batches and reports corrupt ones to the leader, which then repairs its log (package
// repair). A follower that stays stalled reads from another follower (corrupt.go).
//
// A batch that the follower has downloaded from the object store travels as a ticket (tickets.go).
//
// The leader needs no memory for records. The follower holds the records of one message per stream, all charged
// to one account (buffers.go), and sizes its requests so that they fit in it together.
//
// # Goroutines
//
// A Leader has two goroutines per stream: a reader and a writer. Fetchers has one per source that reads and
// applies responses, one that reports changes to the leader in the meantime, and one per response that requires
// truncation. All of them exit with Run or with their stream.
package replication
