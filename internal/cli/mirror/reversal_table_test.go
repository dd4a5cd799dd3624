package mirror

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/losses"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestThePreviewShowsWhatTheFormerSourceHasRemoved(t *testing.T) {
	r := &reversal{Topics: []string{"events", "users"}, Partitions: []loss{
		{Discard: mirrors.Discard{Topic: "events", Cut: 10, Start: 20, End: 20, Gone: 10}, Records: &losses.Records{}},
		{
			Discard: mirrors.Discard{Topic: "users", Cut: 5, End: 8, Offsets: 3, Recopied: true},
			Keys:    &losses.Keys{Removed: 3, Revived: 2},
			Records: &losses.Records{Lost: 1, Transactions: []*losses.Transaction{
				{Here: losses.Aborted, There: losses.Open}, {Here: losses.Committed, There: losses.Aborted},
			}},
		},
		{Discard: mirrors.Discard{Topic: "history", Cut: 9, End: 9, Unreplicated: 2}, Records: &losses.Records{}, Removed: 4},
	}}
	var out strings.Builder
	if err := (command.Result{Table: r.table}).Print(&out, "table"); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"events-0: offsets 10 to 19 are lost", "The totals omit 10 offsets", "users-0: revives the value of 2 keys",
		"users-0: also loses the latest value of 3 keys", "loses at least 5 committed records and the latest value of 3 keys",
		"history-0: the loss includes 4 records below the cut", "users-0: may revive records that this cluster has compacted",
		"history-0: offsets 9 to 10 are lost too",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the preview lacks %q:\n%s", want, &out)
		}
	}
	if strings.Contains(out.String(), " 0 records") {
		t.Errorf("the preview names an effect on no records:\n%s", &out)
	}
}

func TestThePreviewNamesTheChangelogsThatLoseRecords(t *testing.T) {
	r := &reversal{Topics: []string{"cut-changelog", "events", "expired-changelog", "intact-changelog"}, Partitions: []loss{
		{Discard: mirrors.Discard{Topic: "cut-changelog", Cut: 5, End: 8, Offsets: 3}},
		{Discard: mirrors.Discard{Topic: "cut-changelog", Partition: 1, End: 1, Offsets: 1}},
		{Discard: mirrors.Discard{Topic: "events", End: 1, Offsets: 1}},
		{Discard: mirrors.Discard{Topic: "expired-changelog", Cut: 5, Start: 8, End: 8, Gone: 3}},
		{Discard: mirrors.Discard{Topic: "intact-changelog", Cut: 5, End: 5}},
	}}
	var out strings.Builder
	err := command.Result{Table: r.table}.Print(&out, "table")
	if err != nil || !strings.Contains(out.String(), "state stores of cut-changelog, expired-changelog can") {
		t.Errorf("the preview is\n%s, with the error %v", &out, err)
	}
}

func TestThePreviewNamesTheGroupsAndTopicsThatAFailbackLeavesBehind(t *testing.T) {
	r := &reversal{
		Name: "standby", Skipped: map[string]string{"in": "delete it"},
		SkippedPartitions: []loss{{Discard: mirrors.Discard{Topic: "in", Cut: 5, Start: 12, End: 12, Gone: 7, Returning: 5}}, {
			Discard: mirrors.Discard{Topic: "in", Partition: 1, Cut: 9, End: 10, Offsets: 1},
			Records: &losses.Records{Transactions: []*losses.Transaction{{FirstOffset: 4, Here: losses.Aborted, There: losses.Committed}}},
		}},
		SkippedChanges: recreationChanges([]*adminv1.ReverseMirrorResponse_Topic{
			{Name: "in", RecreationChanges: []string{"retention.ms changes"}, UnrestoredGroups: [][]byte{[]byte("idle")}},
		}),
		LeftoverGroups: []string{"audit"}, Unselected: []string{"invoices"}, UnselectedGroups: []string{"billing"},
	}
	var out strings.Builder
	if err := (command.Result{Table: r.table}).Print(&out, "table"); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"topic in, if you delete it: these groups lose offsets that the mirror does not restore: idle;", "topic in, if you delete it: retention.ms changes",
		"in-0        5      12", "in-1        4      10", // the limits of a reset
		"in-0: revives 5 offsets", "in-0: offsets 5 to 11 are lost and cannot be saved", "results are discarded: audit;",
		"do not find their records here: invoices;", "can skip or repeat records here: billing;",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the preview lacks %q:\n%s", want, &out)
		}
	}
}

func TestThePreviewOfAnUndoWarnsOfTheOffsetsInSkippedTopics(t *testing.T) {
	r := &reversal{undo: true, Skipped: map[string]string{"in": "delete it"}, SkippedPartitions: []loss{{Discard: mirrors.Discard{Topic: "in"}}}}
	var out strings.Builder
	if err := (command.Result{Table: r.table}).Print(&out, "table"); err != nil {
		t.Fatal(err)
	}
	if want := "also deletes its offsets; check the groups that run here"; !strings.Contains(out.String(), want) {
		t.Errorf("the preview lacks %q:\n%s", want, &out)
	}
}
