package admin

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestReplaceDiskExplainsTheLossOfCoordinatorLogs(t *testing.T) {
	for partition, want := range map[string]struct{ transactions, groups bool }{
		"orders:0":              {},
		"__transaction_state:3": {transactions: true},
		"__consumer_offsets:3":  {groups: true},
		"__share_group_state:3": {groups: true},
	} {
		var out strings.Builder
		r := replacedDisk{Replicas: 1, Emptied: []string{partition}}
		if err := (command.Result{Table: r.table}).Print(&out, "table"); err != nil {
			t.Fatal(err)
		}
		if text := out.String(); strings.Contains(text, "txn find-hanging") != want.transactions || strings.Contains(text, "lose their positions") != want.groups {
			t.Errorf("%s: %s", partition, text)
		}
	}
}

func TestReplaceDiskAdvisesNoResetForAnUnfinishedRestore(t *testing.T) {
	topics := []*adminv1.TopicRestore{{Topic: "orders", Pending: []*adminv1.PartitionRestore{{Partition: 1}}}}
	for partition, lost := range map[string]bool{"orders:0": true, "orders:1": false} {
		var out strings.Builder
		r := replacedDisk{Replicas: 1, Emptied: []string{partition}}.withRestores(topics)
		if err := (command.Result{Table: r.table}).Print(&out, "table"); err != nil {
			t.Fatal(err)
		}
		if text := out.String(); strings.Contains(text, "group reset") != lost || strings.Contains(text, "lose no records") == lost {
			t.Errorf("%s: %s", partition, text)
		}
	}
}

func TestReplaceDiskAdvisesNoResetForMirrorsAndSchemas(t *testing.T) {
	for want, r := range map[string]replacedDisk{
		"do not reset":         {Emptied: []string{"orders:0"}, Mirrored: []string{"orders:0"}},
		"backup restore":       {Emptied: []string{"orders:0"}, Mirrored: []string{"orders:0"}},
		"does not copy":        {Emptied: []string{"deleted:0"}, Mirrored: []string{"deleted:0"}},
		"Recover lost schemas": {Emptied: []string{"__schema_registry:0"}},
	} {
		r = r.withOrigins(map[string]*mirrors.Origin{"deleted": {State: mirrors.Stopped}})
		var out strings.Builder
		if err := (command.Result{Table: r.table}).Print(&out, "table"); err != nil {
			t.Fatal(err)
		}
		if text := out.String(); !strings.Contains(text, want) || strings.Contains(text, "group reset") {
			t.Errorf("%s: %s", r.Emptied, text)
		}
	}
}
