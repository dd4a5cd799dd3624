package restore

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
)

func TestOnlyTheDecidedTransactionCommits(t *testing.T) {
	open := txn.Producer{ID: 7, Epoch: 3}
	for name, c := range map[string]struct {
		change func(*decision, *point.Log)
		want   bool
	}{
		"prepared":                        {func(*decision, *point.Log) {}, true},
		"completed, so the batch is late": {func(d *decision, _ *point.Log) { d.State = txn.CompleteCommit }, false},
		"a later epoch":                   {func(d *decision, _ *point.Log) { d.Producer.Epoch++ }, false},
		"another producer":                {func(d *decision, _ *point.Log) { d.Producer.ID++ }, false},
		"another partition":               {func(_ *decision, l *point.Log) { l.Index++ }, false},
		"an earlier state of the log":     {func(_ *decision, l *point.Log) { l.Stale = true }, false},
		"an earlier decision":             {func(d *decision, _ *point.Log) { d.stale = true }, false},
		"version 2, prepared":             {func(d *decision, _ *point.Log) { d.Version2, d.Producer.Epoch = true, 4 }, true},
		"version 2, the next transaction": {func(d *decision, _ *point.Log) { d.Version2, d.State = true, txn.CompleteCommit }, false},
		"version 2, an earlier one":       {func(d *decision, l *point.Log) { d.Version2, d.Producer.Epoch, l.Stale = true, 5, true }, false},
	} {
		d := decision{Metadata: txn.Metadata{Producer: open, State: txn.PrepareCommit, Partitions: txn.Partitions{{Topic: "t", Index: 1}}}}
		l := &point.Log{Index: 1}
		c.change(&d, l)
		if got := (outcomes{d.Producer.ID: d}).commits(open, "t", l); got != c.want {
			t.Errorf("%s: commits is %t", name, got)
		}
	}
}
