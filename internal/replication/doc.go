// Package replication carries the records of partitions from the brokers that lead them to those that follow: over streams of the Raft port, which
// the followers open.
//
//	follower                                leader
//	Fetch: new and changed partitions  ->   takes account of each log's end; the high watermark rises
//	                                        waits until a log has more, or something else is to be told
//	writes, flushes                    <-   Records, and the records themselves, from the files of the leader
//	Fetch: the new ends                ->   ...
//
// An append wakes the stream that waits for it. The next Fetch acknowledges what the follower has flushed; if the flush takes long, it asks for more at
// once and acknowledges later. What the logs do with all that is decided in package replica.
//
// A follower has two streams to a leader at the most: one for its replicas that are in sync or about to be, and one for those that have to catch up. Only the
// latter is throttled, and new replicas leave the disk to clients most of the time (joining.go). A partition that cannot be fetched leaves the others alone: it is
// tried again after a pause that grows. A follower that hears nothing for a while opens another stream.
//
// The first kind of stream is open between all active brokers, with partitions or without: when a leader changes, writes wait for the followers.
//
// The replies on these streams also show that the link between two brokers works (replica/links.go).
//
// Records go from the leader's files to the follower without a look at their checksums, which the follower compares. It tells the leader of records that
// came damaged. If they are so in the leader's log, another replica takes its place.
//
// The leader needs no memory for records. The follower has those of one message of each stream in memory, all from one account (buffers.go), and asks for
// so much at a time that they fit in together.
//
// # Goroutines
//
// A Leader has two for each stream: one reads, one writes. Fetchers has one for each source, which reads and takes answers, one that tells the leader
// what changes meanwhile, and one for each answer by which logs are to be cut. All end with Run, or with the stream.
package replication
