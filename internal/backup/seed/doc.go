// Package seed turns a restore point into the metadata that a restored cluster starts with.
//
// Load selects and reads the point, and Point.Seed places its partitions on the new brokers. Package cluster distributes
// the result, and package restore then downloads the logs. This package writes nothing and starts no goroutines.
//
// # Cluster restore path
//
//  1. The initial voter with the lowest ID selects the point, and places its partitions on the new brokers
//     (backup/seed/load.go, backup/seed/translate.go).
//  2. That node bootstraps with the result as its seed, and the other initial voters fetch it. The controller
//     loads it as in an import (backup/seed/seeder.go, cluster/seed.go).
//  3. Leaders download their logs. Reads of another cluster's keys go to the source (backup/router/router.go).
//  4. A coordinator that loads restored records drops their group members, and aborts their ongoing
//     transactions (coordinator/group/restored.go, coordinator/txn/machine.go).
package seed
