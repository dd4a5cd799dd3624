package replica

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/mutanttest"
)

var mutants = []mutanttest.Mutant{
	{"replica-ack-before-flush", "records count as written before they are flushed", "TestHighWatermarkIsTheFlushedOffset"},
	{"replica-recreates-lost-log", "an empty log takes the place of one that is lost", "TestAssignedAndMissingIsLost"},
	{"replica-notify-at-flush-only", "consumers wait for the next flush if the last one was quicker than the note of the append", "TestFlushBeforeTheNote"},
	{"replica-watermark-below-min-isr", "records are committed with fewer replicas than the min ISR", "TestReplicationModel"},
	{"replica-watermark-of-the-quick", "records are committed without members of the in-sync set that are late", "TestReplicationModel"},
	{"replica-leaves-isr-uncommitted", "the watermark does not wait for a replica whose removal is not decided", "TestReplicationModel"},
	{"replica-joins-isr-behind", "a replica enters the in-sync set before it has all records", "TestReplicationModel"},
	{"replica-joins-isr-with-deleted-records", "a replica enters the in-sync set with records that were deleted", "TestReplicationModel"},
	{"replica-deletes-records-for-the-living", "a deletion is answered before a replica has it that is down and may lead", "TestReplicationModel"},
	{"replica-caches-while-durable", "records count before they are flushed while the controller relies on flushed ones", "TestReplicationModel"},
	{"replica-keeps-diverged-records", "a follower keeps records that its leader does not have", "TestReplicationModel"},
	{"replica-ends-every-epoch-at-the-log-end", "a leader tells followers that every epoch ends where its log does", "TestReplicationModel"},
	{"replica-cuts-inside-a-batch", "a log is cut inside a batch", "TestReplicationModel"},
	{"replica-continues-inside-a-batch", "a follower goes on where its leader's log begins inside a batch", "TestReplicationModel"},
	{"replica-takes-later-epochs", "a follower takes records of a later leader that an earlier one has sent", "TestRecordsOfALaterLeaderAreNotTaken"},
	{"replica-keeps-its-log-start", "records that the leader has deleted stay on followers", "TestReplicationModel"},
	{"replica-keeps-its-min-isr", "a leader does not follow a change of the min ISR", "TestReplicationModel"},
	{"replica-settles-before-the-image", "a leader takes an in-sync set over from an answer, and not from the image", "TestReplicationModel"},
	{"replica-renews-unasked", "a failed log is replaced before the controller knows that it has failed", "TestReplicationModel"},
	{"controller-keeps-leader-epoch", "a new leader has the epoch of the one before", "TestReplicationModel"},
	{"controller-answers-uncommitted-isr", "a change of an in-sync set is answered that did not fit into the entry", "TestReplicationModel"},
	{"controller-fenced-joins-isr", "a fenced broker enters an in-sync set", "TestReplicationModel"},
	{"controller-keeps-unclean-member", "a broker that may have lost records stays in the in-sync sets", "TestReplicationModel"},
	{"controller-counts-on-absent", "a broker leads that nobody has heard since the others returned", "TestReplicationModel"},
	{"controller-keeps-absent-leader", "an absent leader keeps its partitions though a member of the in-sync set is back", "TestReplicationModel"},
	{"controller-compares-no-logs", "after all replicas were down the first one to return leads, whatever it has lost", "TestReplicationModel"},
	{"replica-acks-all-alone", "acks=all is answered when the leader alone has the records", "TestAWriteWaitsForTheInSyncSet"},
	{"replica-min-isr-at-append-only", "a write is acknowledged although too few replicas are left after its append", "TestAWriteWaitsForTheInSyncSet"},
	{"replica-reads-above-the-watermark", "consumers get records that are not committed", "TestAWriteWaitsForTheInSyncSet"},
	{"replica-deposed-acknowledges", "a leader that is deposed acknowledges the writes that wait", "TestCancelAndLostLeadership"},
	{"replica-appends-in-any-epoch", "a coordinator of an earlier leader epoch may still append", "TestAppendInAnotherEpoch"},
	{"replica-follower-vouches-unflushed", "what a follower has counts before it is flushed", "TestReplicationModel"},
	{"replica-leader-vouches-unflushed", "the watermark does not wait for the leader's own flush", "TestReplicationModel"},
	{"replica-cuts-at-the-watermark", "a follower cuts its log at its own watermark, and not where the epochs part", "TestAFollowerCutsByEpochsAlone"},
}

func TestMutants(t *testing.T) { mutanttest.Run(t, mutants, "-test.count=5") }
