package kafka

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/drift"
	"github.com/chronik-stream/chronik/internal/kafkadata/export"
	"github.com/chronik-stream/chronik/internal/kafkadata/seed"
	"github.com/chronik-stream/chronik/internal/kafkadata/translate"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

type undoResult struct {
	Restored       bool                `json:"restored"`
	NeedsAccept    bool                `json:"needsAccept"`
	Written        []kafkadata.Written `json:"written"`
	Deleted        []kafkadata.Deleted `json:"deleted"`
	Changes        []string            `json:"changes"`
	OtherBrokers   []int32             `json:"otherBrokers"`
	RemovedBrokers []int32             `json:"removedBrokers"`
	Incomplete     []string            `json:"incomplete,omitempty"`

	ReplacedBrokers []int32 `json:"replacedBrokers,omitempty"`
	LostVoters      []int32 `json:"lostVoters,omitempty"`
}

func undoCommand(g *command.Globals) *cobra.Command {
	var format string
	options := kafkadata.UndoOptions{ReadClusterLoss: readClusterLoss}
	cmd := &cobra.Command{
		Use:   "undo [DATA-DIR]",
		Short: "Restore a stopped node's directory as Kafka left it",
		Long: "Restores the files that Kafka had before the import, and removes Chronik's. Stop all nodes, and run it on each before\n" +
			"you start Kafka. Without an argument, it uses the directories of the node's configuration.\n\n" +
			"Everything since the import is lost: records, committed offsets, and changes to topics, configurations, users and ACLs.\n" +
			"The command lists this node's new and deleted records and the changes, and then requires --accept. It also does so if\n" +
			"another broker has run, which may have new records. To keep everything, use 'kafka export' instead. That needs all\n" +
			"nodes, so check each with --dry-run before you undo the first.",
		Example: "  chronik-server kafka undo /var/lib/kafka/data --dry-run\n  chronik-server kafka undo --config /etc/kafka/server.properties --accept",
		Args:    command.RangeArgs(0, 1, "one data directory"),

		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs),
	}
	command.FormatVar(cmd.Flags(), &format)
	cmd.Flags().BoolVar(&options.Accept, "accept", false, "accept the loss of everything written since the import")
	cmd.Flags().BoolVar(&options.AcceptIncomplete, "accept-incomplete", false, "restore Kafka's logs even if some of their files in kafka.original are missing or corrupt")
	cmd.Flags().BoolVar(&options.DryRun, "dry-run", false, "check Kafka's files and list the loss, but do not restore the directory")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 && args[0] == "" {
			return command.Usagef("the directory name is empty; specify a directory or omit the argument")
		} else if len(args) == 1 {
			return undo(g, kafkadata.Dirs{Data: args[0]}, options, format)
		}
		cfg, err := g.Load(cmd, config.ByPeers)
		if err != nil {
			return err
		}
		dirs, err := seed.Dirs(vfs.OS{}, cfg)
		if err != nil {
			return err
		}
		return undo(g, dirs, options, format)
	}
	return cmd
}

func undo(g *command.Globals, dirs kafkadata.Dirs, options kafkadata.UndoOptions, format string) error {
	began, wasKafka := time.Now(), datadir.IsKafka(vfs.OS{}, dirs.Data)
	lost, err := kafkadata.Undo(vfs.OS{}, dirs, options)
	if err != nil && !errors.Is(err, kafkadata.ErrNotAccepted) {
		return err
	}
	result := describeLoss(lost, err == nil && !options.DryRun)
	if err := errors.Join(keepOwners(slices.Concat(lost.Restored, lost.Added), began), result.Print(g.Out, format)); err != nil {
		return err
	}
	for _, dir := range lost.Added {
		fmt.Fprintln(g.Err, dir, "was added after the import, so the undo empties it; remove it from log.dirs, or format it with kafka-storage.sh")
	}
	if lost.Unlisted != nil && err == nil && !options.DryRun {
		fmt.Fprintln(g.Err, "the list of the loss is incomplete:", lost.Unlisted)
	}
	outcome := "is as Kafka left it; undo the import on all other nodes before you start Kafka"
	switch {
	case err != nil:
		return fmt.Errorf("%w; add --accept to discard it, or keep it by running 'chronik-server kafka export' on all nodes instead", err)
	case wasKafka && !lost.NeedsAccept():
		outcome = "already belongs to Kafka, so there is nothing to undo; if it was exported, export all other nodes too"
	case options.DryRun && lost.Unlisted != nil:
		outcome = fmt.Sprintf("can be restored with --accept, but the loss cannot be listed: %v", lost.Unlisted)
	case options.DryRun && lost.NeedsAccept():
		outcome = "can be restored with --accept; check all other nodes before you undo the first"
	case options.DryRun:
		outcome = "can be restored without a loss"
	case len(lost.Incomplete) > 0:
		outcome = "is restored without the lost files; undo the import on all other nodes before you start Kafka"
	case export.IsPending(vfs.OS{}, dirs):
		outcome = "is as the export left it; before you start Kafka, repeat the undo on the other exported nodes, and export the rest"
	}
	_, err = fmt.Fprintln(g.Err, dirs.Data, outcome)
	return err
}

func keepOwners(dirs []string, since time.Time) (err error) {
	for _, dir := range dirs {
		err = errors.Join(err, kafkadata.KeepOwner(dir, since))
	}
	return err
}

func describeLoss(lost kafkadata.Loss, restored bool) command.Result {
	r := command.Result{Value: undoResult{
		Restored: restored, NeedsAccept: lost.NeedsAccept(), Written: append([]kafkadata.Written{}, lost.Written...),
		Deleted: append([]kafkadata.Deleted{}, lost.Deleted...), Changes: append([]string{}, lost.Changes...),
		OtherBrokers: append([]int32{}, lost.OtherBrokers...), RemovedBrokers: append([]int32{}, lost.RemovedBrokers...),
		Incomplete: lost.Incomplete, ReplacedBrokers: lost.ReplacedBrokers, LostVoters: lost.LostVoters,
	}}
	for _, w := range lost.Written {
		r.Names = append(r.Names, w.Log)
	}
	r.Table = func(t *command.Table) {
		if len(lost.Written) > 0 {
			t.Head("WRITTEN SINCE THE IMPORT", "FIRST OFFSET", "LAST OFFSET")
		}
		for _, w := range lost.Written {
			t.Row(w.Log, strconv.FormatInt(w.First, 10), strconv.FormatInt(w.Last, 10))
		}
		for _, d := range lost.Deleted {
			t.Line("since the import: deleted offsets %d to %d of %s, which an undo brings back", d.First, d.Last, d.Log)
		}
		for _, path := range lost.Incomplete {
			t.Line("since the import: %s has lost data, which an undo does not restore", path)
		}
		for _, change := range lost.Changes {
			t.Line("since the import: %s", change)
		}
		if len(lost.Changes) > 0 && lost.Approximate {
			t.Line("changes that Kafka made after it stopped on this node are listed too, but are not lost; the controller that stopped last omits them")
		}
		for _, id := range lost.OtherBrokers {
			t.Line("broker %d has run since the import, and may have new records; 'kafka undo --dry-run' lists them there, "+
				"unless it was added after the import", id)
		}
		for _, id := range lost.ReplacedBrokers {
			t.Line("broker %d has lost Kafka's files with its disk, and can erase the other replicas; before you start it in Kafka, "+
				"start the others, and run kafka-leader-election.sh --election-type unclean", id)
		}
		for _, id := range lost.LostVoters {
			t.Line("controller %d was removed or replaced since the import, and newly formatted controllers can discard all topics; undo the "+
				"import on its original directory too or, if that no longer exists, use 'kafka export' instead; see docs/migration/directories.md", id)
		}
		for _, id := range lost.RemovedBrokers {
			t.Line("broker %d was removed since the import, but Kafka needs its directories, which may have the only originals of some "+
				"partitions; undo the import there too or, if they no longer exist, use 'kafka export' instead", id)
		}
	}
	return r
}

func readClusterLoss(dirs kafkadata.Dirs) (loss kafkadata.ClusterLoss, _ error) {
	meta, err := datadir.LoadMeta(vfs.OS{}, dirs.Data)
	if err != nil || meta.ClusterID == "" { // the node has not joined a cluster
		return loss, err
	}
	current, err := readMetadata(vfs.OS{}, dirs.Data)
	if err != nil {
		return loss, err
	}
	original, err := kafkadata.ReadMetadata(vfs.OS{}, dirs)
	if err != nil {
		return loss, err
	}
	origin, _ := kafkadata.LoadOrigin(vfs.OS{}, dirs.Data)      // the undo reports a corrupt journal
	imported, _ := translate.Metadata(original, current.Voters) // the import has reported the findings
	loss = drift.Since(imported, current.Image, meta.NodeID, origin.Defaults)
	loss.ReplacedBrokers = drift.Electable(imported, current.Replaced)
	loss.LostVoters, loss.QuorumReplaced = drift.LostQuorum(current.Image.KafkaOrigin().GetVoters(), current.Members, current.Replaced)
	return loss, nil
}
