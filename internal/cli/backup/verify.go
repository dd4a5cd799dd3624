package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/backups"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

// verification is the result of backup verify.
type verification struct {
	ClusterID string        `json:"clusterId"`
	Point     backups.Point `json:"point"`
	Intact    bool          `json:"intact"`
	Objects   int           `json:"objects"` // that hold records
	Bytes     int64         `json:"bytes"`
	Stale     []string      `json:"stalePartitions"`
	Faults    []fault       `json:"faults"`
}

// fault is a missing or corrupt object.
type fault struct {
	Object     string   `json:"object"`
	Error      string   `json:"error"`
	Partitions []string `json:"partitions"`        // empty if the whole point depends on the object
	HasCopy    bool     `json:"hasCopy,omitempty"` // which a restore reads instead
	Rebuilt    bool     `json:"rebuilt,omitempty"` // by a restore, from the data objects
}

func (c *connection) verify() *cobra.Command {
	var store storeFlags
	cmd := &cobra.Command{
		Use:   "verify [POINT]",
		Short: "Read a restore point and check its checksums",
		Long: "Downloads everything that a restore of the point needs, including tiered records, and names each missing or\n" +
			"corrupt object. POINT is an ID or a time; the default is the newest complete point. The exit code is 3 if the\n" +
			"point is not intact.\n\nThe command reads the object store directly, and needs no cluster.\n" + storeHelp,
		Example: "  chronik-server backup verify --config /etc/chronik/chronik.yaml\n  chronik-server backup verify 42 --store file:///mnt/backup/chronik",
		Args:    command.RangeArgs(0, 1, "one restore point"),
	}
	store.add(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := command.Filled(cmd, "store", "from"); err != nil {
			return err
		}
		var selector point.Selector
		if len(args) > 0 {
			var err error
			if selector, err = point.ParseSelector(args[0]); err != nil {
				return command.WithCode(command.ExitUsage, err)
			}
			if selector == (point.Selector{}) {
				return command.Usagef("the restore point is empty; specify an ID or a time, or omit the argument")
			}
		}
		return c.withStore(cmd, store, func(ctx context.Context, s storedPoints) error { return c.verifyPoint(ctx, s, selector) })
	}
	return cmd
}

func (c *connection) verifyPoint(ctx context.Context, s storedPoints, selector point.Selector) error {
	candidates, err := selector.Candidates(s.points, selector.ID != 0)
	if err != nil {
		return command.WithCode(command.ExitUnhealthy, err)
	}
	p, progress := candidates[0], c.NewProgress()
	report, err := s.Verify(ctx, p, func(done, total int64) {
		progress.Update("verified %s of %s", text.FormatBytes(done), text.FormatBytes(total))
	})
	progress.Erase()
	if err != nil {
		return fmt.Errorf("cannot verify restore point %d: %w", p.ID, err)
	}
	if len(report.Faults) > 0 {
		if points, err := s.Points(ctx); err == nil && !slices.Contains(points, p) {
			return command.NotFoundf("restore point %d expired or was deleted during the verification; verify a newer point", p.ID)
		}
	}
	v := verification{
		ClusterID: s.cluster, Point: pointOf(p), Intact: len(report.Faults) == 0, Objects: report.Objects, Bytes: report.Bytes,
		Stale: partitionNames(report.Stale), Faults: []fault{},
	}
	result := command.Result{Value: &v, Table: v.table}
	for _, f := range report.Faults {
		v.Faults = append(v.Faults, fault{f.Key, f.Error(), partitionNames(f.Partitions), f.HasCopy, f.Rebuilt})
		result.Names = append(result.Names, f.Key)
	}
	if err := c.Print(result); err != nil || v.Intact {
		return err
	}
	return command.Exit(command.ExitUnhealthy)
}

func partitionNames(partitions []archive.Partition) []string {
	names := []string{}
	for _, p := range partitions {
		names = append(names, fmt.Sprintf("%s-%d", p.Topic, p.Index))
	}
	return names
}

func (v *verification) table(t *command.Table) {
	name := fmt.Sprintf("%s restore point %d of cluster %s (%s)", state(v.Point), v.Point.ID, v.ClusterID, formatTime(v.Point.Time))
	if v.Intact {
		t.Line("%s is intact: %s in %s", name, text.FormatBytes(v.Bytes), client.Plural(v.Objects, "object"))
	} else {
		t.Line("%s has %s:", name, client.Plural(len(v.Faults), "missing or corrupt object"))
	}
	for _, f := range v.Faults {
		if f.HasCopy {
			t.Line("  %s; a restore reads its copy", f.Error)
			continue
		}
		if f.Rebuilt {
			t.Line("  %s; a restore of %s rebuilds it from the data objects", f.Error, client.Some(f.Partitions))
			continue
		}
		affected := client.Some(f.Partitions)
		if affected == "" {
			affected = "the whole point"
		}
		t.Line("  %s; it affects %s", f.Error, affected)
	}
	if len(v.Stale) > 0 {
		t.Line("%s with an earlier state: %s", client.Plural(len(v.Stale), "partition"), client.Some(v.Stale))
	}
}
