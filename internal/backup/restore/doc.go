// Package restore fills partitions from a restore point, and plans the restore of a topic.
//
// The package stores nothing. Every leader appends the same batches, so after a crash or an election, the next one
// continues at its log end.
//
// At a missing or corrupt object, a partition stops and reports all of its lost ranges (losses.go). It continues when
// the objects are back, or when the operator has accepted the loss of exactly these ranges (consent.go).
//
// Each restoring partition that this broker leads has a goroutine, of which a few download at a time.
//
// # Partition restore path
//
//  1. For a topic restore, the broker finds the point, and the controller creates the topic with closed
//     partitions. In a cluster restore, the seed has them (backup/restore/plan.go, controller/restore.go).
//  2. In a topic restore, the leader copies the tiered objects to the new topic. In a cluster restore, it only
//     checks that they exist, and copies them after the partition has opened (backup/restore/tiered.go, tier/import.go).
//  3. The leader appends the other batches with their offsets and leader epochs, and followers replicate them.
//     Any later leader continues at its log end (backup/restore/download.go, replica/copy.go).
//  4. In a topic restore, or from a partial point, it ends open transactions as the point's __transaction_state
//     implies. It corrects coordinator state that other logs of the point contradict (backup/restore/finish.go).
//  5. When the ISR has flushed the log, the controller opens the partition in a new leader epoch. The
//     partitions of a topic restore open together, and internal topics open last (controller/restore.go).
//  6. After a topic restore, every replica drops the producer state of the restored batches, whose producer IDs
//     may belong to other clients (storage/barrier.go).
package restore
