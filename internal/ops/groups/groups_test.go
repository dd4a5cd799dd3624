package groups

import (
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/ops/topicops"
)

func TestPartitionsWithoutLeaderAreCounted(t *testing.T) {
	partitions := kadm.PartitionDetails{0: {Leader: 1}, 1: {Leader: -1}, 2: {Leader: 3}, 3: {Leader: -1}}
	if n := withoutLeader(partitions); n != 2 {
		t.Errorf("%d partitions without a leader, want 2", n)
	}
}

func TestResetStaysWithinTheLog(t *testing.T) {
	log := topicops.Offsets{Topic: "orders", Start: new(int64(2)), End: new(int64(10)), At: new(int64(11))}
	committed := kadm.OffsetResponses{"orders": {0: {Offset: kadm.Offset{At: 5}}}}
	for name, tc := range map[string]struct {
		reset Reset
		want  int64
		notes int
	}{
		"a record arrives during the lookup": {Reset{Mode: ToTime}, 10, 0},
		"shift back":                         {Reset{Mode: ShiftBy, N: -2}, 3, 0},
		"shift before the start":             {Reset{Mode: ShiftBy, N: -4}, 2, 1},
		"shift that overflows":               {Reset{Mode: ShiftBy, N: math.MaxInt64}, 10, 1},
		"offset after the end":               {Reset{Mode: ToOffset, N: 11}, 10, 1},
	} {
		var plan Plan
		if err := plan.add(tc.reset, log, committed); err != nil || plan.Changes[0].New != tc.want || len(plan.Notes) != tc.notes {
			t.Errorf("%s: %+v, %v; want offset %d and %d notes", name, plan, err, tc.want, tc.notes)
		}
	}
}

func TestStreamsTasksMapToPartitions(t *testing.T) {
	active := func(partitions ...int32) kmsg.StreamsAssignment {
		return kmsg.StreamsAssignment{ActiveTasks: []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: partitions}}}
	}
	var d Description
	d.setStreams(kmsg.StreamsGroupDescribeResponseGroup{
		Topology: &kmsg.StreamsGroupDescribeResponseGroupTopology{Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{"narrow"}, RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "wide"}}},
		}},
		Members: []kmsg.StreamsGroupDescribeResponseGroupMember{{MemberID: "m", Assignment: active(1, 0), TargetAssignment: active(1)}},
	})
	if m := d.Members[0]; m.Releasing.String() != "narrow[0] wide[0]" || m.ActiveTasks.String() != "0[0,1]" {
		t.Errorf("releasing %s of the tasks %s", m.Releasing, m.ActiveTasks)
	}
	d.setLag(kadm.OffsetResponses{"wide": {1: {Offset: kadm.Offset{Topic: "wide", Partition: 1, At: 4}}}},
		kadm.ListedOffsets{"narrow": {0: {Offset: 2}}},
		kadm.ListedOffsets{"narrow": {0: {Offset: 3}}, "wide": {0: {Offset: 0}, 1: {Offset: 9}}})
	n := func(v int64) *int64 { return &v }
	want := []Partition{
		{Topic: "narrow", End: n(3), Lag: n(1), MemberID: "m"},
		{Topic: "wide", End: n(0), Lag: n(0), MemberID: "m"},
		{Topic: "wide", Partition: 1, Committed: n(4), End: n(9), Lag: n(5), MemberID: "m"},
	}
	if diff := cmp.Diff(want, d.Partitions); diff != "" || d.Lag != 6 {
		t.Errorf("lag %d, partitions (-want +got):\n%s", d.Lag, diff)
	}
}
