package backup

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/cli/command"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestStatusClaimsOnlyWhatHolds(t *testing.T) {
	type response = adminv1.BackupStatusResponse
	const unneeded, upToDate = "no longer needed", "up to date"
	for _, test := range []struct {
		change     func(*response)
		want, deny string
	}{
		{func(*response) {}, upToDate, "delete-cluster"},
		{func(*response) {}, unneeded, "keep"},
		{func(r *response) { r.Now += 91_000 }, "behind schedule", upToDate},
		{func(r *response) { r.Newest = &adminv1.RestorePoint{Id: 2, Partial: true} }, "behind schedule", upToDate},
		{func(r *response) { r.Error = "objects are missing" }, "until the backups of this cluster are healthy", unneeded},
		{func(r *response) { r.Error, r.BacklogBytes = "access denied", new(int64) }, "backlog: unknown", "0 B"},
		{func(r *response) { r.RestoredFrom.SourceNeeded = true }, "still needed", "remove"},
		{func(r *response) { r.RestoredFrom.OnlyBackup = true }, "the only backup", unneeded},
		{func(r *response) { r.RestoredFrom.OlderPointsNeedSource = true }, "older points need them", unneeded},
		{func(r *response) { r.RestoredFrom.DroppedTopics = 1 }, "the only copy of 1 topic", unneeded},
		{func(r *response) { r.RestoredFrom.Dropped = []string{"t"} }, "original name and --from east", "backup restore t"},
		{func(r *response) { r.RestoredFrom.Dropped = []string{"t"} }, "copy the source's directory", "delete-cluster"},
		{func(r *response) { r.Store, r.RestoredFrom.Dropped = "s3://old", []string{"t"} }, "--from east", "copy the source's"},
		{func(r *response) { r.Store = r.GetRestoredFrom().GetStore() }, "backup delete-cluster east", "keep"},
		{func(r *response) { r.Store, r.RestoredFrom.ClusterId = "s3://old", "-4oC" }, "backup delete-cluster -- -4oC", "keep"},
	} {
		p := &adminv1.RestorePoint{Id: 1, Time: 1000}
		r := &response{
			Enabled: true, IntervalMs: 60_000, Store: "s3://new", Now: 1000, Newest: p, NewestComplete: p,
			RestoredFrom: &adminv1.ClusterRestore{Store: "s3://old", ClusterId: "east", Point: p},
		}
		test.change(r)
		var out strings.Builder
		err := command.Result{Table: newStatus(r, nil).table}.Print(&out, "table")
		if text := out.String(); err != nil || !strings.Contains(text, test.want) || strings.Contains(text, test.deny) {
			t.Errorf("got %v and\n%swant %q without %q", err, text, test.want, test.deny)
		}
	}
}

func TestStatusFailsWhileDegraded(t *testing.T) {
	for failure, want := range map[string]bool{"": true, "objects are missing": false} {
		p := &adminv1.RestorePoint{Id: 1, Time: 1000}
		r := &adminv1.BackupStatusResponse{Enabled: true, IntervalMs: 60_000, Now: 1000, Newest: p, NewestComplete: p, Error: failure}
		if got := newStatus(r, nil).succeeds(); got != want {
			t.Errorf("with the error %q, success is %t", failure, got)
		}
	}
}

func TestUnknownProgressIsNotShownAsFinished(t *testing.T) {
	for want, pending := range map[string][]*adminv1.PartitionRestore{
		"0 of 2 partitions open, 7 offsets left":                                  {{State: "downloading", End: 7}, {State: "waiting for replicas"}},
		"0 of 2 partitions open, 7 offsets left, and 1 partition not counted yet": {{State: "queued", End: 7}, {State: "queued"}},
		"1 of 2 partitions open, 1 partition not counted yet":                     {{Leader: -1}},
	} {
		if got := newTopicRestore(&adminv1.TopicRestore{Partitions: 2, Pending: pending}).state(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
