// Package mirror has the decisions of cluster mirroring. They are pure functions of what the source and the local
// cluster report.
//
// Package source is the client, package fetch copies the records, package metasync copies the metadata and checks
// promotions, and package service has the operator's requests. The controller changes the states. The
// registry's leader copies the schemas (package schemasource, registry/follower).
//
// # Mirror path
//
//  1. The controller's node reads the source's topics, and has them created with leader epochs above the
//     source's. It also copies configurations, group offsets, ACLs and quotas (package metasync,
//     controller/mirror_topics.go).
//  2. Each leader finds the source's leader, and checks the IDs, the last epoch and the last batch. It repeats
//     that after every error or reconnect (mirror/copier/verify.go, mirror/history.go).
//  3. It fetches as a consumer, and appends the batches unchanged. Followers replicate them as usual
//     (mirror/copier/copy.go, replica/copy.go, ADR 12). A slow first copy of a compacted partition ends with an
//     audit for missed tombstones (mirror/copier/audit.go, mirror/audit.go).
//  4. Group coordinators store the source's offsets unless the topic is cut over or the group has members. A
//     promotion copies them once more, and then checks that the source is still idle
//     (mirror/metasync/promotion.go, coordinator/binding/mirror_offsets.go).
//  5. A cutover starts a leader epoch of this cluster. The leader aborts the open transactions, and the
//     controller opens the partition once the ISR has flushed the log (controller/mirror_states.go,
//     mirror/copier/report.go).
//  6. In a failback, each replica truncates its log at the recorded point, has the coordinators rewind later
//     group offsets to it, and confirms that. Then step 2 follows (replica/mirror.go, controller/mirror.go,
//     controller/mirror_reports.go). Undoing a cutover is the same step, at this cluster's own points
//     (mirror/service/undo.go). The command line first reads what either loses (client/mirrors/losses).
package mirror
