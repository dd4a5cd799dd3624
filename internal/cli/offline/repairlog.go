package offline

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// RepairLogCommand makes the command that accepts the loss of corrupt records.
func RepairLogCommand(g *command.Globals) *cobra.Command {
	var accept bool
	var identity string
	d := &dump{}
	cmd := &cobra.Command{
		Use:   "repair-log DATA-DIR [TOPIC-PARTITION...]",
		Short: "Inspect corrupt logs and accept the loss of their corrupt records",
		Long: "Verifies the named logs of a stopped node, or else those that it could not open, and prints their lost offsets.\n" +
			"Use it only if no other replica and no backup has these records: a running node repairs itself from replicas.\n\n" +
			"With --accept it removes the corrupt data and keeps every intact record at its offset. The removed bytes go to\n" +
			"*.cut files, which you may delete. New records reuse offsets that were lost at the end of a log, so reset the\n" +
			"groups that had consumed them.\n\n" +
			"If the node left a write-ahead log, --accept first writes it into the segments. If that log is corrupt, --accept\n" +
			"without partition names restores its intact entries, and keeps the file as shared.wal.N.corrupt.\n\n" +
			"If the node has several directories, DATA-DIR is the one with the corrupt log.",
		Example: "  chronik-server repair-log chronik-data/node-1\n" +
			"  chronik-server repair-log chronik-data/node-1 orders-0 --accept",
		Args: command.RangeArgs(1, 0, "a data directory"),
	}
	cmd.ValidArgsFunction = completeDirectory
	command.FormatVar(cmd.Flags(), &d.format)
	cmd.Flags().BoolVar(&accept, "accept", false, "remove the corrupt data from the listed logs")
	cmd.Flags().StringVar(&identity, "metadata-dir", "", "the node's metadata `directory`, if it is not DATA-DIR; needed to accept a loss of schemas")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		d.out = g.Out
		return repairLogs(d, vfs.OS{}, args[0], identity, args[1:], accept, g.Warn)
	}
	return cmd
}

// lostOffsets lists the lost ranges with their first and last offsets. An unknown last offset is a question mark.
func lostOffsets(x *storage.CorruptLog) string {
	var list []string
	for _, r := range x.Ranges {
		list = append(list, fmt.Sprintf("%d-%d", r.From, r.To-1))
	}
	if x.OpenEnd {
		list = append(list, fmt.Sprintf("%d-?", x.Lost))
	}
	return strings.Join(list, ",")
}

// hasOtherDirectories reports whether a data directory is known to be one of several.
func hasOtherDirectories(fsys vfs.FS, dir string) bool {
	meta, err := datadir.LoadMeta(fsys, dir)
	members, _ := datadir.LoadMembers(fsys, dir) // the node reports a corrupt list at startup
	return err == nil && meta.Secondary() || len(members) > 1
}

// prepareLoss must precede the removal of a topic's records. It warns of the effects on internal state, and with accept it
// records the loss for the node's next start.
func prepareLoss(fsys vfs.FS, dir, identity, topic string, accept bool, warn func(...string)) error {
	if topic != metadata.TransactionStateTopic {
		return prepareSchemaLoss(fsys, dir, identity, topic, accept, warn)
	}
	warn("transactions can hang; after the repair, run 'chronik-server txn find-hanging --min-age 0'")
	if !accept {
		return nil
	}
	return datadir.MarkTransactionsLost(fsys, dir)
}

// repairLogs shows the damaged logs of a data directory, of those that are named if any are, and repairs them if that is accepted.
func repairLogs(d *dump, fsys vfs.FS, dir, identity string, names []string, accept bool, warn func(...string)) (err error) {
	lock, err := claim(fsys, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	prepare := func(topic string) error { return prepareLoss(fsys, dir, identity, topic, accept, warn) }
	shown, err := repairWAL(d, fsys, dir, len(names) == 0, accept, prepare)
	if err != nil {
		return err
	}
	found, err := storage.FindCorruptLogs(fsys, dir, names...)
	if err != nil {
		return err
	}
	if len(found) == 0 && hasOtherDirectories(fsys, dir) {
		warn("the node has several data directories, and only " + dir + " was checked; repeat the command for the others")
	}
	for _, name := range names {
		if !slices.ContainsFunc(found, func(x *storage.CorruptLog) bool { return x.ID.String() == name }) {
			return command.NotFoundf("%s is not among the corrupt logs of %s", name, dir)
		}
	}
	for _, x := range found {
		if len(names) > 0 && !slices.Contains(names, x.ID.String()) {
			continue
		}
		shown++
		if err := prepare(x.ID.Topic); err != nil {
			return err
		}
		if x.Unreadable > 0 {
			warn(fmt.Sprintf("the disk fails to read %d bytes of %s, which may be intact; --accept discards them without a *.cut file",
				x.Unreadable, x.ID))
		}
		kind := "damaged"
		if accept {
			kind = "repaired"
			if err := x.Repair(fsys, dir); err != nil {
				return fmt.Errorf("cannot repair %s: %w", x.ID, err)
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
			{"lostOffsets", lostOffsets(x)},
		}}); err != nil {
			return err
		}
	}
	switch {
	case d.format != "" && d.format != "table":
	case shown == 0:
		_, err = fmt.Fprintf(d.out, "no log of %s is known to be corrupt\n", dir)
	case !accept && len(found) == 0:
		_, err = fmt.Fprintln(d.out, "nothing was changed; --accept restores the intact entries of the write-ahead log and abandons the lost offsets")
	case !accept:
		_, err = fmt.Fprintln(d.out, "nothing was changed; --accept abandons lostOffsets, keeps all other records, and saves the corrupt data in *.cut files")
	}
	return err
}
