// Package sim runs whole clusters in a testing/synctest bubble through seeded schedules of
// faults. Links are cut in one direction, slow or reset. One node or all nodes are killed,
// lose power, or stop cleanly. Disks are slow, hang, are full, or fail, and so does the Raft store.
// In some schedules one node returns with an older copy of its disk, without a log, or with an empty disk.
// A node stays away for longer than delete.retention.ms, and no replica may serve a deleted key afterwards.
// Before the faults, one link of the healthy cluster is cut, and writes must resume within three seconds.
// Clones of one node or of all nodes start beside their originals, and may not change them.
// Partitions get other replicas and other leaders. Meanwhile clients produce, consume, commit as a group, and
// create and delete topics, which have one to three replicas. Transactional producers copy records with their offsets,
// abort, time out and fence each other, and some of their requests arrive during the next transaction.
// Share consumers accept, release and reject records, stall, and die. In odd seeds, and in all with TEST_QUEUE_WAITS=1,
// their group has a backoff and a delay, and no record may be delivered early.
// Some topics are tiered. Their store fails, hangs, loses responses and completes requests late. It must keep
// every referenced object, and no object of a deleted topic once the restore points that need it have expired.
//
// At every step, the images of all nodes are compared with each other and with earlier ones, and so are the
// logs and the high watermarks of all replicas. At the end all faults are healed. Then every broker must be back in service,
// every partition must take records, the group must reach the end of the logs, every record must be there that was acknowledged or read
// and may not be lost, and the replicas of each partition must be equal, byte for byte. A read_committed consumer
// must find each copied record once, no record of an aborted transaction, and no transaction that stays open.
// Every record of the share group must be accepted or dead-lettered, and its lag must be 0.
//
// Two in five seeds write restore points, and all do with TEST_BACKUP=1.
// Finally, a complete point from a random moment of the faults is restored into a new cluster. That cluster must have every
// record and commit that was acknowledged before the point, atomic transactions of which none hangs, no group ahead of its data,
// and the keys that a compacted topic had.
//
// In two of seven seeds, and in all with TEST_RELAY=1, each node has its own zone, and topics switch the zone relay on and off.
//
// In two of five seeds, and in all with TEST_DRIVES=1, each node has three data directories. Their drives fail, stall,
// and are unmounted or replaced, and replicas of all topics keep moving between them.
//
// With TEST_MIRROR=1, two clusters mirror each other in turn, with faults in both and on the link between them.
// Both have reassignments and corrupt batches, and every seed requires a completed reassignment and a repair in each.
// Package cutover describes that load and its checks.
//
// A schedule follows from its seed; the interleaving of goroutines does not, so a
// red seed is run again several times:
//
//	TEST_SEED=17 TEST_TIMES=20 make sim
//
// TEST_SEEDS sets which seeds are run: as many, from 1 on, or a range such as 100-200. It is 4 in the tests, 3 with -short.
//
// The package also holds directed scenarios for features that need whole nodes.
package sim
