package kafka

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/seed"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

type undoResult struct {
	Restored bool                `json:"restored"`
	Written  []kafkadata.Written `json:"written"`
}

func undoCommand(g *command.Globals) *cobra.Command {
	var format string
	var accept bool
	cmd := &cobra.Command{
		Use:   "undo [DATA-DIR]",
		Short: "Restore a stopped node's directory as Kafka left it",
		Long: "Restores the files that Kafka had before the import, and removes Chronik's. Stop all nodes, and run it on each before\n" +
			"you start Kafka. Without an argument, it uses the directories of the node's configuration.\n\n" +
			"Everything since the import is lost: records, committed offsets, and changes to topics, configurations, users and ACLs.\n" +
			"If records were written, the command lists them and requires --accept. To keep them, use 'kafka export' instead.",
		Example: "  chronik-server kafka undo /var/lib/kafka/data\n  chronik-server kafka undo --config /etc/kafka/server.properties --accept",
		Args:    command.RangeArgs(0, 1, "one data directory"),

		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs),
	}
	command.FormatVar(cmd.Flags(), &format)
	cmd.Flags().BoolVar(&accept, "accept", false, "accept the loss of the records written since the import")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 && args[0] == "" {
			return command.Usagef("the directory name is empty; specify a directory or omit the argument")
		} else if len(args) == 1 {
			return undo(g, kafkadata.Dirs{Data: args[0]}, accept, format)
		}
		cfg, err := g.Load(cmd, config.ByPeers)
		if err != nil {
			return err
		}
		return undo(g, seed.Dirs(cfg), accept, format)
	}
	return cmd
}

func undo(g *command.Globals, dirs kafkadata.Dirs, accept bool, format string) error {
	began := time.Now()
	written, err := kafkadata.Undo(vfs.OS{}, dirs, accept)
	if err != nil && !errors.Is(err, kafkadata.ErrNotAccepted) {
		return err
	}
	r := command.Result{Value: undoResult{Restored: err == nil, Written: append([]kafkadata.Written{}, written...)}}
	for _, w := range written {
		r.Names = append(r.Names, w.Log)
	}
	r.Table = func(t *command.Table) {
		if len(written) > 0 {
			t.Head("WRITTEN SINCE THE IMPORT", "FIRST OFFSET", "LAST OFFSET")
		}
		for _, w := range written {
			t.Row(w.Log, strconv.FormatInt(w.First, 10), strconv.FormatInt(w.Last, 10))
		}
	}
	if err := errors.Join(vfs.KeepOwner(dirs.Data, began), r.Print(g.Out, format)); err != nil {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w; add --accept to discard them, or keep them with 'chronik-server kafka export'", err)
	}
	_, err = fmt.Fprintf(g.Err, "%s is as Kafka left it; undo the import on all other nodes before you start Kafka\n", dirs.Data)
	return err
}
