package groups

import (
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
)

func TestPartitionsWithoutLeaderAreCounted(t *testing.T) {
	partitions := kadm.PartitionDetails{0: {Leader: 1}, 1: {Leader: -1}, 2: {Leader: 3}, 3: {Leader: -1}}
	if n := withoutLeader(partitions); n != 2 {
		t.Errorf("%d partitions without a leader, want 2", n)
	}
}

func TestResetStaysWithinTheLog(t *testing.T) {
	log := client.Offsets{Topic: "orders", Start: new(int64(2)), End: new(int64(10)), At: new(int64(11))}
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

func TestResetTellsAMissingLeaderFromASilentOne(t *testing.T) {
	for leader, want := range map[int32]string{-1: "it has no leader", 3: "its leader, node 3, has not returned the offsets"} {
		err := new(Plan).add(Reset{Mode: ToEarliest}, client.Offsets{Topic: "orders", Leader: leader}, nil)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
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
		kadm.ListedOffsets{"narrow": {0: {Offset: 2}}, "wide": {0: {Offset: 0}}},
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

func TestLagOmitsChangelogsWithoutACommit(t *testing.T) {
	for _, c := range []struct {
		topic     string
		committed bool
		lag       int64
	}{
		{"changelog__shop--orders--default", false, 0},
		{"shop-totals-changelog", false, 0},
		{"shop-totals-changelog", true, 6},
		{"changelog__shop2--orders--default", false, 10},
		{"other-totals-changelog", false, 10},
		{"shop-changelog", false, 10},
		{"repartition__shop--orders--user", false, 10},
	} {
		d := Description{Summary: Summary{Name: "shop"}}
		d.addMember(Member{Assigned: Assignment{c.topic: {0}}})
		committed := kadm.OffsetResponses{}
		if c.committed {
			committed.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: c.topic, At: 4}})
		}
		d.setLag(committed, kadm.ListedOffsets{c.topic: {0: {Offset: 0}}}, kadm.ListedOffsets{c.topic: {0: {Offset: 10}}})
		if d.Lag != c.lag || d.UnknownLags != 0 {
			t.Errorf("%+v: lag %d with %d unknown partitions", c, d.Lag, d.UnknownLags)
		}
	}
}

func TestEveryPositionInALog(t *testing.T) {
	const none = -1
	for name, c := range map[string]struct {
		start, committed, stable, end int64
		age                           float64
		lag                           int64
		condition                     Condition
	}{
		"no commit":                  {10, none, 30, 30, 60, 20, ""},
		"no commit, start unknown":   {none, none, 30, 30, 60, none, ""},
		"no leader":                  {none, 15, none, none, 0, none, ""},
		"before the start":           {10, 4, 30, 30, 60, 26, BeforeStart},
		"before an empty log":        {30, 4, 30, 30, 0, 26, BeforeStart},
		"at the start":               {10, 10, 30, 30, 60, 20, ""},
		"before an open transaction": {10, 15, 20, 30, 60, 15, ""},
		"at the marker before it":    {10, 19, 20, 30, 60, 11, OpenTransaction},
		"at an open transaction":     {10, 20, 20, 30, 60, 10, OpenTransaction},
		"at a young transaction":     {10, 20, 20, 30, 1, 10, ""},
		"within it":                  {10, 25, 20, 30, 60, 5, ""},
		"at the last marker":         {10, 29, 30, 30, 0, 1, NoRecords},
		"at the last record":         {10, 29, 30, 30, 60, 1, ""},
		"at the end":                 {10, 30, 30, 30, 0, 0, ""},
		"past the end":               {10, 31, 30, 30, 0, none, PastEnd},
	} {
		p := position(key{"t", 0}, kadm.OffsetResponses{"t": {0: {Offset: kadm.Offset{At: c.committed}}}},
			kadm.ListedOffsets{"t": {0: {Offset: c.start}}}, kadm.ListedOffsets{"t": {0: {Offset: c.end}}})
		lag := int64(none)
		if p.Lag != nil {
			lag = *p.Lag
		}
		if p.LagSeconds = &c.age; lag > 0 {
			p.refine(c.stable)
		}
		if lag != c.lag || p.Condition != c.condition || (p.explain("") == "") != (c.condition == "") {
			t.Errorf("%s: lag %d, condition %q; want %d, %q", name, lag, p.Condition, c.lag, c.condition)
		}
	}
}

func TestEachDivergedPartitionGetsItsReset(t *testing.T) {
	var d Description
	for i := range int32(5) {
		d.addPartition(Partition{Topic: "orders", Partition: i, Committed: new(int64(30))})
	}
	d.setDivergence(kadm.OffsetsForLeaderEpochs{"orders": {
		0: {EndOffset: 10}, 1: {EndOffset: 29}, 2: {EndOffset: 30}, 3: {EndOffset: -1}, 4: {Err: kerr.NotLeaderForPartition},
	}})
	notes := d.Notes(Diverged)
	if len(notes) != 2 || !strings.Contains(notes[0], "orders:0 --to-offset 10 ") || !strings.Contains(notes[1], "orders:1 --to-offset 29 ") {
		t.Errorf("notes: %q", notes)
	}
}

func TestUnknownLagIsNotZeroSeconds(t *testing.T) {
	var d Description
	d.addPartition(Partition{Lag: new(int64(0))})
	d.addPartition(Partition{})
	if (Client{}).AddLagSeconds(t.Context(), &d); d.LagSeconds != nil || d.UnknownLags != 1 {
		t.Errorf("got %+v", d)
	}
}
