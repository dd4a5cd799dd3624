package mirrors

import (
	"strings"
	"testing"

	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

func TestOmissionsIncludeTheDeletionsOfEntries(t *testing.T) {
	m := Mirror{Topics: []Topic{{Name: "orders"}}, Notes: []Note{
		{Kind: "deleted", Message: "an ACL stays"}, {Kind: "deleted", Group: "g", Message: "offsets stay"}, {Kind: "deleted", Topic: "orders"},
	}}
	if got := m.Omissions(); len(got) != 1 || got[0].Message != "an ACL stays" {
		t.Errorf("the omissions are %v, want only the ACL", got)
	}
}

func TestATruncationShowsDuringAPromotion(t *testing.T) {
	topic := topicOf(nil, &adminv1.MirroredTopic{
		Origin: &clusterv1.MirrorTopic{State: clusterv1.MirrorState_MIRROR_STATE_PROMOTING},
		Partitions: []*adminv1.MirroredPartition{{Leader: 1, State: &clusterv1.MirrorPartition{
			Phase: clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING, Unconfirmed: []int32{1}, TierLimit: new(int64(5)),
		}}},
	})
	if !topic.In(Promoting) || !topic.In(Truncating) {
		t.Errorf("promoting: %t, truncating: %t, want both", topic.In(Promoting), topic.In(Truncating))
	}
	if cause := topic.Partitions[0].Error; !strings.Contains(cause, "node 1") || !strings.Contains(cause, "object store") {
		t.Errorf("the cause is %q, want the node and the object store", cause)
	}
}

func TestAWarningAboutHiddenTopicsNamesTheRisk(t *testing.T) {
	for kind, want := range map[string]string{"offsets-held": "wait for", "offsets-ahead": "can skip input"} {
		m := Mirror{Notes: []Note{{Kind: kind, Message: "a topic or group on which you lack DESCRIBE permission"}}}
		if got := m.OffsetsAhead(); len(got) != 1 || !strings.Contains(got[0].String(), want) {
			t.Errorf("%s: the warnings are %v, want one with %q", kind, got, want)
		}
	}
}

func TestASourceEndBelowTheCutoverPointIsUnknown(t *testing.T) {
	for stored, known := range map[int64]bool{0: false, 60: true, 70: true} {
		state := &clusterv1.MirrorPartition{Point: &clusterv1.MirrorPoint{Offset: 60}, Progress: &clusterv1.MirrorProgress{SourceEnd: stored}}
		if got := partitionOf(0, &adminv1.MirroredPartition{State: state}).SourceEnd; (got != nil) != known {
			t.Errorf("the stored end %d is shown: %t, want %t", stored, got != nil, known)
		}
	}
}

func TestAStoredSourceEndBelowTheCopiedRecordsIsUnknown(t *testing.T) {
	for stored, known := range map[int64]bool{5: false, 60: true} {
		p := &adminv1.MirroredPartition{
			State:  &clusterv1.MirrorPartition{Progress: &clusterv1.MirrorProgress{SourceEnd: stored}},
			Status: &mirrorv1.PartitionStatus{HighWatermark: 60, SourceEnd: stored},
		}
		if got := partitionOf(0, p).SourceEnd; (got != nil) != known {
			t.Errorf("the stored end %d is shown: %t, want %t", stored, got != nil, known)
		}
	}
}
