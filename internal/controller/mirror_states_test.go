package controller

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A source whose leader epoch reaches the cutover's counts as failed back, which hides its late writes.
func TestACutoverStaysAboveAQuorumRecoveryOfTheSource(t *testing.T) {
	const sourceEpoch, recoveryLeap = 120, 1000
	id := metadata.ID{1}
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby), metadata.MirrorRecord(&clusterv1.Mirror{Name: "m"}),
		metadata.TopicRecord(id, "t"),
		metadata.PartitionRecord(id, &metadata.Partition{
			Leader: metadata.NoLeader, LeaderEpoch: sourceEpoch + 1, Replicas: []int32{1}, Directories: make([]metadata.ID, 1),
		}),
		metadata.MirrorTopicRecord(id, &clusterv1.MirrorTopic{Mirror: "m", State: mirroring}),
		metadata.MirrorPartitionRecord(id, 0, &clusterv1.MirrorPartition{
			Phase: clusterv1.MirrorPhase_MIRROR_PHASE_COPYING, Progress: &clusterv1.MirrorProgress{SourceEpoch: sourceEpoch},
		}),
	})
	records, answer := Decide(img, &clusterv1.Command{Kind: &clusterv1.Command_ChangeMirror{ChangeMirror: &clusterv1.ChangeMirror{
		Mirror: "m", Action: clusterv1.ChangeMirror_ACTION_FAILOVER,
	}}}, Env{})
	if err := metadata.AnswerError(answer); err != nil {
		t.Fatal(err)
	}
	img, _ = img.Apply(2, records)
	const elections = 10
	if own := img.Partition(id, 0).Mirror().GetOwnEpoch(); own <= sourceEpoch+recoveryLeap+elections {
		t.Errorf("the cutover has the leader epoch %d, which a recovered source reaches after %d elections", own, elections)
	}
}
