// Package backup writes restore points to the object store, and expires them. Package point describes what a point
// contains.
//
// The broker that sweeps the store is the coordinator, and keeps the catalog of uploaded records. A cut is the
// metadata image together with all high watermarks at one instant.
//
// Leaders keep no state between calls. They upload from snapshots of their logs, so retention and compaction neither
// wait for the store nor change what is uploaded. Uploads are paced; see pacer.
//
// # Backup path
//
//  1. The coordinator has the leaders upload large backlogs, which also shows whether a cut can succeed
//     (backup/coordinator.go, backup/round.go).
//  2. All brokers hold their high watermarks while the coordinator reads the metadata, and then report them
//     (backup/cut.go, backup/hold.go, replica/hold.go, ADR 10).
//  3. Each leader checks that its logs continue their backups, and uploads the rest from snapshots. Small
//     ranges share an object (backup/job.go, backup/upload.go).
//  4. The coordinator finds the objects in the store, writes the index, commits its name, and writes the root
//     (backup/audit.go, backup/commit.go, controller/backup.go).
//  5. Between points, leaders upload parts of their logs again, to merge small extents and to drop removed
//     records (backup/rewrite.go, backup/erasure.go).
//  6. The sweeper deletes expired roots, and then the objects that no point needs (backup/sweep.go,
//     tier/sweep.go).
package backup
