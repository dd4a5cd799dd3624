// Package metadata represents, as values, the cluster state on which all nodes must agree.
//
//   - A Record (proto/metadata/v1) is one change to that state. Records appear in the entries of
//     __raft_metadata, inside an Envelope, and in snapshots.
//   - An Image is the state after an entry. It is immutable, so it can be read without locks, and all of its
//     parts are consistent with each other.
//   - Image.Apply returns the next image and a Delta with the changed keys. It validates nothing, reads no
//     clock, uses no randomness and cannot fail, because package controller has already done all of that. New
//     entries, the replay after a restart and a restored snapshot therefore run through the same code.
//   - A Draft is an image that is still being modified. The controller decides a series of commands on it
//     before it proposes the entry.
//
// # Errors
//
// Bytes enter through Decode and ReadSnapshot. Both reject corrupt data, unknown record kinds and fields, and
// malformed records, so Apply receives only valid records. A node that reads an unknown record must exit: if it
// skipped the record, its state would diverge from that of the other nodes.
//
// A record that refers to a missing object, such as a change to a partition of a deleted topic, has no effect.
// The controller never writes such a record. The rule ensures that all nodes would behave the same if it did.
//
// # Cost
//
// Topics are stored in 256 shards by a hash of their id, and topic names in 256 shards by a hash of the name.
// An entry clones only the shards that it changes, so its cost depends on the size of the change, not the size
// of the cluster. Each shard has an index from a broker to the partitions in which it has a role. Each shard
// also has a digest: the sum of the hashes of its contents, updated with every change. Two images at the same
// index are compared by their Digest, and Diff skips shards with equal digests.
//
// The package starts no goroutines and holds no locks.
package metadata
