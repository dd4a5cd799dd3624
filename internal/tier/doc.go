// Package tier copies the history of tiered topics to an object store, and deletes it there (KIP-405).
//
// Every change follows one pattern: write immutable objects under new names, and then have the controller replace
// the partition's metadata.TierPointer. A failure at any point leaves only unreferenced objects. The sweeper removes
// those, and is the only code that deletes the objects of partitions.
//
// Manager.Run has nine goroutines:
//
//   - The scheduler runs steps for the partitions that this broker leads, at most one per partition at a time
//     (schedule.go). A step uploads segments (upload.go), copies the objects of a fork's original (fork.go),
//     resumes after an adoption (adopt.go, resume.go, rebuild.go, abandon.go), or replaces a faulty manifest (mend.go).
//   - Retention raises log starts. It sends no store requests, so it continues during an outage (retention.go).
//   - The owner check stops steps and sweeps while a copy of the cluster owns the store (owner.go), or while the
//     brokers do not share it (shared.go).
//   - Renewals replace the owner token after commits, which exposes a revert of the disks (renew.go).
//   - Evictions delete local copies after reading them from the store (evict.go).
//   - Discards do the same for the logs of outdated and removed replicas (discard.go, rescue.go).
//   - Stray checks do the same for the files of failed logs (stray.go).
//   - Audits find missing and corrupt objects, and upload them again (audit.go, reupload.go, patch.go, loss.go).
//   - The sweeper is active on one broker (sweep.go).
//
// No manifest stays in memory between steps. Package tier/remote serves reads.
//
// # Upload path
//
//  1. The leader of a tiered partition verifies its sealed segments below the last stable offset, and uploads
//     them from the tiered end (tier/upload.go).
//  2. It writes a manifest. The controller replaces the partition's pointer if the leader epoch and version are
//     current (tier/leader.go, controller/tier.go, ADR 9).
//  3. Each replica may now read the objects back, and delete its local copy. Total retention and DeleteRecords raise
//     the pointer's start (storage/eviction.go, tier/evict.go, tier/retention.go).
//  4. One broker deletes the objects that two sweeps find unreferenced (tier/sweep.go).
package tier
