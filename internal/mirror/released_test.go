package mirror

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestATopicStaysLeftBehindWhenThePromotedOnesLeaveTheMirror(t *testing.T) {
	stopped := &clusterv1.MirrorTopic{Mirror: "legacy", SourceClusterId: "old", State: clusterv1.MirrorState_MIRROR_STATE_STOPPED}
	reversed := &clusterv1.MirrorTopic{
		Mirror: "standby", SourceClusterId: "other", State: clusterv1.MirrorState_MIRROR_STATE_MIRRORING,
		Earlier: []*clusterv1.MirrorCutover{{Mirror: "legacy", SourceClusterId: "old", State: clusterv1.MirrorState_MIRROR_STATE_PROMOTED}},
	}
	for _, deleted := range []bool{false, true} {
		m := &clusterv1.Mirror{Name: "legacy", SourceClusterId: "old", Closed: true}
		records := []*metadata.Record{
			metadata.MirrorRecord(m), metadata.TopicRecord(metadata.ID{1}, "stopped"), metadata.MirrorTopicRecord(metadata.ID{1}, stopped),
		}
		if deleted {
			records = append(records, metadata.MirrorClaimRecord("legacy", metadata.TopicEntry("moved", nil), metadata.ClaimShared))
		} else {
			records = append(records, metadata.TopicRecord(metadata.ID{2}, "moved"), metadata.MirrorTopicRecord(metadata.ID{2}, reversed))
		}
		img, _ := metadata.Empty().Apply(1, records)
		if left := FindLeftBehind(img, m); len(left) != 1 || !left["stopped"] {
			t.Errorf("with the promoted topic deleted=%t, the topics left behind are %v", deleted, left)
		}
	}
}
