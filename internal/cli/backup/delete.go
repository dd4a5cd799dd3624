package backup

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/backups"
)

func (c *connection) delete() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "delete POINT...",
		Short: "Delete restore points",
		Long: "Deletes restore points of this cluster, by ID. Later sweeps delete the objects that only these points need.\n" +
			"If one of the points does not exist, none is deleted. The newest point and the newest complete point can be\n" +
			"deleted only while backup.enable is false, and a kept point only after 'backup release'.",
		Example: "  chronik-server backup delete 41 42",
		Args:    command.RangeArgs(1, 0, "the IDs of restore points"),
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ids, err := parseIDs(args)
		if err != nil {
			return err
		}
		if !yes {
			if err := c.Confirm(cmd.Context(), fmt.Sprintf("delete %s?", client.Plural(len(ids), "restore point"))); err != nil {
				return err
			}
		}
		c.Alters = true
		return c.Run(cmd, true, func(ctx context.Context) error { return c.changePoints(ctx, ids, "deleted", backups.Delete) })
	}
	return cmd
}

// parseIDs returns distinct IDs, the oldest first.
func parseIDs(args []string) (ids []int64, err error) {
	for _, arg := range args {
		id, err := strconv.ParseInt(arg, 10, 64)
		if err != nil || id <= 0 {
			return nil, command.Usagef("%q is not the ID of a restore point; 'chronik-server backup list' shows the IDs", arg)
		}
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// changePoints calls change for each point, and describes the result with the participle done. It applies --timeout to
// each request, because there may be many points.
func (c *connection) changePoints(ctx context.Context, ids []int64, done string, change func(context.Context, kmsg.Requestor, int64) error) error {
	if err := c.checkPoints(ctx, ids, done); err != nil {
		return err
	}
	progress := c.NewProgress()
	var names []string
	var failure error
	for _, id := range ids {
		limited, cancel := context.WithTimeout(ctx, c.Timeout)
		failure = change(limited, c.Kafka, id)
		if cancel(); failure != nil {
			break
		}
		names = append(names, fmt.Sprint(id))
		progress.Update("%s %d of %d points", done, len(names), len(ids))
	}
	progress.Erase()
	if len(names) == 0 {
		return failure
	}
	err := c.Print(command.Result{Value: map[string][]int64{done: ids[:len(names)]}, Names: names, Table: func(t *command.Table) {
		for _, name := range names {
			t.Line("%s restore point %s", done, name)
		}
	}})
	if failure != nil {
		return failure
	}
	return err
}

func (c *connection) checkPoints(ctx context.Context, ids []int64, done string) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	listing, err := backups.List(ctx, c.Kafka, "", 0)
	if err != nil {
		return err
	}
	exists := map[int64]bool{}
	for _, p := range listing.Points {
		exists[p.ID] = true
	}
	for _, id := range ids {
		if !exists[id] {
			return command.NotFoundf("restore point %d does not exist, so nothing was %s; 'chronik-server backup list' shows the points", id, done)
		}
	}
	return nil
}
