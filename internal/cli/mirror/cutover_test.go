package mirror

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
)

func TestAFailoverNamesTheIncompleteCopies(t *testing.T) {
	m := mirrors.Mirror{Topics: []mirrors.Topic{
		{Name: "complete", State: mirrors.FailedOver, MirrorLag: health.MirrorLag{Seconds: new(int64(3))}},
		{Name: "emptied", State: mirrors.FailedOver},
	}}
	for _, table := range []func(*command.Table, mirrors.Mirror){lagTable, cutoverTable} {
		var out strings.Builder
		err := command.Result{Table: func(t *command.Table) { table(t, m) }}.Print(&out, "table")
		if err != nil || !strings.Contains(out.String(), "No complete copy of emptied is known") {
			t.Errorf("the report is\n%s, with the error %v", out.String(), err)
		}
	}
}
