package controller

import (
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestAnEmptiedReplicaLeavesTheISR(t *testing.T) {
	id := metadata.ID{1}
	all := []int32{1, 2, 3}
	for name, c := range map[string]struct {
		isr, unconfirmed []int32
		reporter         int32
		emptied          bool
		wantISR          []int32
	}{
		"a replica that keeps records": {all, all, 2, false, all},
		"a follower":                   {all, all, 2, true, []int32{1, 3}},
		"the leader":                   {all, all, 1, true, []int32{2, 3}},
		"below the min ISR":            {[]int32{1, 2}, all, 2, true, []int32{1}},
		"the last member":              {[]int32{1}, all, 1, true, []int32{1}},
		"the last confirmation":        {all, []int32{1}, 1, true, []int32{2, 3}},
		"a repeated report":            {all, []int32{3}, 1, true, all},
	} {
		records := []*metadata.Record{
			metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelReplication),
			metadata.TopicRecord(id, "t"), metadata.ConfigRecord("t", map[string]string{"min.insync.replicas": "2"}),
			metadata.PartitionRecord(id, &metadata.Partition{Leader: 1, Replicas: all, ISR: c.isr, Directories: make([]metadata.ID, 3)}),
			metadata.MirrorPartitionRecord(id, 0, &clusterv1.MirrorPartition{
				Phase: clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING, Point: &clusterv1.MirrorPoint{Offset: 50}, Unconfirmed: c.unconfirmed,
			}),
		}
		for _, broker := range all {
			records = slices.Insert(records, 1, metadata.BrokerRecord(&metadata.Broker{ID: broker}))
		}
		img, _ := metadata.Empty().Apply(1, records)
		report := &clusterv1.ReportMirror_Partition{
			TopicId: id[:], Request: &clusterv1.ReportMirror_Partition_Truncated{Truncated: true}, Emptied: c.emptied,
		}
		records, _ = Decide(img, &clusterv1.Command{Kind: &clusterv1.Command_ReportMirror{ReportMirror: &clusterv1.ReportMirror{
			BrokerId: c.reporter, Partitions: []*clusterv1.ReportMirror_Partition{report},
		}}}, Env{})
		img, _ = img.Apply(2, records)

		p := img.Partition(id, 0)
		if !slices.Equal(p.ISR, c.wantISR) || p.Leader != c.wantISR[0] || len(p.ELR) > 0 {
			t.Errorf("%s: node %d leads with the ISR %v and the ELR %v, want the ISR %v", name, p.Leader, p.ISR, p.ELR, c.wantISR)
		}
		if slices.Contains(p.Mirror().GetUnconfirmed(), c.reporter) {
			t.Errorf("%s: the truncation is not confirmed", name)
		}
	}
}
