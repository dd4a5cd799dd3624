// Package cutover is the workload and the checker for two clusters that mirror each other in turn. The simulation and
// the chaos test run its steps while they inject faults. It uses only what a client can see.
//
// Idempotent and transactional producers write to the primary cluster. They abort, time out and fence each other. One
// topic is compacted, and DeleteRecords trims another. Twice, the mirror is promoted or fails over, takes the load,
// and is mirrored back to the former primary. After a failover, the old producers keep writing until that reversal.
// Throughout, reassignments remove replicas at both sites, and add them again.
//
// The checks are:
//
//   - The mirror's batches are a prefix of the source's, byte for byte, and no topic stops.
//   - A promotion loses no acknowledged record and no committed offset. A failover loses only records above its point.
//   - A failover skips no work: it keeps the writes that preceded the commit of the offset that a group has afterward.
//   - No record is lost that was acknowledged after a cutover, and none is acknowledged before it.
//   - No aborted record is visible, and no transaction stays open in a partition or in a coordinator.
//   - Reassignments complete at both sites.
//   - After the last failback, both clusters have the same batches and the same live keys.
package cutover
