package offline

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
)

// RepairLogCommand makes the command that cuts off the damaged end of a log.
func RepairLogCommand(g *command.Globals) *cobra.Command {
	var accept bool
	d := &dump{}
	cmd := &cobra.Command{
		Use:   "repair-log DATA-DIR [TOPIC-PARTITION...]",
		Short: "Show what a damaged log would lose, and cut it off",
		Long: "Finds the logs that a stopped node has offline because they are damaged, and prints for each up to which offset it is intact,\n" +
			"what is behind that, and why. Nothing is changed without --accept: then that part is cut off, so that the next start opens\n" +
			"the log, and kept in files *.cut beside it, which you may delete. New records get the offsets of those cut off: reset groups\n" +
			"that had read them. Files that a backup has are better restored.",
		Example: "  chronik-server repair-log chronik-data/node-1\n" +
			"  chronik-server repair-log chronik-data/node-1 orders-0 --accept",
		Args: command.RangeArgs(1, 0, "a data directory"),
	}
	cmd.ValidArgsFunction = completeDirectory
	command.FormatVar(cmd.Flags(), &d.format)
	cmd.Flags().BoolVar(&accept, "accept", false, "cut off what is printed, of the partitions named or of all")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		d.out = g.Out
		return repairLogs(d, vfs.OS{}, args[0], args[1:], accept)
	}
	return cmd
}

// repairLogs shows the damaged logs of a data directory, of those that are named if any are, and repairs them if that is accepted.
func repairLogs(d *dump, fsys vfs.FS, dir string, names []string, accept bool) (err error) {
	lock, err := claim(fsys, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	found, err := storage.FindDamage(fsys, dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !slices.ContainsFunc(found, func(x *storage.Damage) bool { return x.ID.String() == name }) {
			return command.NotFoundf("%s is not among the damaged logs of %s", name, dir)
		}
	}
	shown := 0
	for _, x := range found {
		if len(names) > 0 && !slices.Contains(names, x.ID.String()) {
			continue
		}
		shown++
		kind := "damaged"
		if accept {
			kind = "repaired"
			if err := x.Repair(fsys, dir); err != nil {
				return fmt.Errorf("%s cannot be repaired: %w", x.ID, err)
			}
		}
		if err := d.show(item{kind: kind, name: x.ID.String(), fields: []field{
			{"partition", x.ID.String()},
			{"startOffset", x.Start},
			{"intactUpTo", x.End},
			{"lostUpTo", x.Lost},
			{"bytes", x.Bytes},
			{"readableRecords", x.Intact},
			{"reason", x.Reason.Error()},
		}}); err != nil {
			return err
		}
	}
	switch {
	case d.format != "" && d.format != "table":
	case shown == 0:
		_, err = fmt.Fprintf(d.out, "no log of %s is known to be damaged\n", dir)
	case !accept:
		_, err = fmt.Fprintln(d.out, "nothing was changed; with --accept the records from intactUpTo on are cut off, and kept in files *.cut beside the log")
	}
	return err
}
