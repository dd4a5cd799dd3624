// Package chaos breaks clusters of the built binary in ways that need a real machine, and root for most.
//
// Chaos runs three nodes, each with a network and a disk of its own, through seeded schedules of faults, singly and together: processes are killed,
// stopped and paused; links are cut in both directions or one, slow, or reset; disks fill up, freeze and lose power. Clients write, read and commit
// meanwhile. When all is well again, every partition takes writes, every replica is in sync, what was acknowledged or read is there once and in order,
// and the replicas have the same logs. That holds too when all nodes lose power and any two are started.
// Tiered topics use an S3 endpoint in the test process, which fails, hangs, loses responses and completes requests late.
// Backups use it too. Finally, a complete point from a random moment is restored into a new cluster and checked.
//
//	make chaos                     one schedule of three minutes
//	make chaos TEST_SEEDS=20
//	make chaos TEST_SEED=7 TEST_SECONDS=60 TEST_LOGS=/tmp/logs
//	make chaos TEST_DRIVES=1       three disks for each node, which fail singly while replicas move between them
//	make chaos TEST_RELAY=1        three zones, and topics that switch the zone relay on and off
//	make chaos TEST_MIRROR=1       two clusters that mirror each other in turn; see package cutover
//
// Power is about loss of power and a frozen disk under single nodes, and kill -9 of everything.
//
//	make power
package chaos
