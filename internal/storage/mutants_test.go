package storage

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/mutanttest"
)

var mutants = []mutanttest.Mutant{
	{"storage-skip-datasync", "a flush does not sync the segment files", "TestPowerLoss"},
	{"storage-skip-volume-sync", "a flush of many logs does not sync their file system", "TestPowerLoss"},
	{"storage-publish-early", "the flushed offset is published before the sync", "TestPowerLoss"},
	{"storage-skip-syncdir", "a flush does not sync the directory that names the segment", "TestPowerLoss"},
	{"storage-ignore-sync-error", "a sync that has failed counts as one", "TestPowerLoss"},
	{"storage-skip-crc", "recovery trusts lengths and does not check the tail", "TestPowerLoss"},
	{"storage-forget-producers", "recovery does not bring the producers' windows back", "TestPowerLoss"},
	{"storage-truncate-unsynced", "a truncation is answered before it is durable", "TestPowerLoss"},
	{"storage-start-unsaved", "a log start is answered before it is durable", "TestPowerLoss"},
	{"cleaner-skip-sync-cleaned", "a cleaned segment replaces others before its bytes are durable", "TestCompaction"},
	{"cleaner-skip-sync-swap", "segments go before the one that replaces them has a durable name", "TestCompaction"},
	{"cleaner-point-early", "a log counts as clean before it is", "TestCompaction"},
	{"cleaner-full-map", "a log counts as clean as far as it was dirty, though the map was full", "TestCompaction"},
	{"cleaner-tombstones-early", "tombstones go the first time they are met", "TestCompaction"},
	{"cleaner-forget-producers", "the batches that retries are told from go", "TestCompaction"},
	{"storage-follower-forgets-producers", "a follower does not learn producers from the batches that it copies", "TestRetriesAtAFormerFollower"},
	{"producers-short-window", "four batches of a producer are remembered, and five may be in flight", "TestRetriesAtAFormerFollower"},
	{"storage-truncation-keeps-producers", "batches that a truncation has removed still count as written", "TestRetriesAtAFormerFollower"},
	{"storage-retention-above-the-bound", "retention deletes records above the high watermark", "TestRetention"},
}

func TestMutants(t *testing.T) { mutanttest.Run(t, mutants, "-seeds=1000") }
