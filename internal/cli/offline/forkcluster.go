package offline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// ForkClusterCommand creates the command that gives copies of data directories a new cluster id.
func ForkClusterCommand(g *command.Globals) *cobra.Command {
	var clusterID string
	var yes bool
	d := &dump{}
	cmd := &cobra.Command{
		Use:   "fork-cluster DATA-DIR...",
		Short: "Give a restored copy of a cluster a new cluster id",
		Long: "Gives copies of a cluster's data directories a new cluster id, so that they run as a separate cluster beside the original:\n" +
			"for a restore drill, or for a staging environment. Topics, records, groups, users and ACLs are kept.\n\n" +
			"Fork the copy of every node before you start it, all with the same id. Without --cluster-id the command generates an id and\n" +
			"prints it; pass that id on the other machines. Then start the nodes with --peers that name the new addresses.\n\n" +
			"If a node has several directories, copy all of them, and fork only its metadata directory.\n\n" +
			"A forked directory cannot return to the original cluster, and versions before 0.3.0 cannot open it.",
		Example: "  chronik-server fork-cluster restored/node-1 restored/node-2 restored/node-3\n" +
			"  chronik-server fork-cluster /var/lib/chronik --cluster-id q1Sh9JPfTEuYkX3n0bVwZg",
		Args: command.RangeArgs(1, 0, "one or more data directories"),
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
			return nil, cobra.ShellCompDirectiveFilterDirs
		},
	}
	command.FormatVar(cmd.Flags(), &d.format)
	cmd.Flags().StringVar(&clusterID, "cluster-id", "", "the new cluster `id`, a UUID in 22 characters of base64 (default: a random one)")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.RunE = func(cmd *cobra.Command, dirs []string) error {
		d.out = g.Out
		if !cmd.Flags().Changed("cluster-id") {
			clusterID = cluster.NewClusterID()
		} else if err := cluster.CheckClusterID(clusterID); err != nil {
			return command.Usagef("--cluster-id: %v", err)
		}
		confirm := g.Confirm
		if yes {
			confirm = func(context.Context, string) error { return nil }
		}
		if err := forkCluster(cmd.Context(), d, vfs.OS{}, dirs, clusterID, confirm); err != nil {
			return err
		}
		_, err := fmt.Fprintf(g.Err, "fork the copies of any other nodes with --cluster-id %s, then start all of them with --peers that name their new addresses\n", clusterID)
		return err
	}
	return cmd
}

// forkCluster locks and checks all directories before it changes one.
func forkCluster(ctx context.Context, d *dump, fsys vfs.FS, dirs []string, clusterID string, confirm func(context.Context, string) error) (err error) {
	var locks []io.Closer
	defer func() {
		for _, lock := range locks {
			err = errors.Join(err, lock.Close())
		}
	}()
	var original string
	nodes := make([]int32, len(dirs))
	for i, dir := range dirs {
		lock, err := claimMetadata(fsys, dir)
		if err != nil {
			return err
		}
		locks = append(locks, lock)
		meta, err := datadir.LoadMeta(fsys, dir)
		if err != nil {
			return err
		}
		if err := cluster.CheckFork(meta, clusterID); err != nil {
			return fmt.Errorf("cannot fork %s: %w", dir, err)
		}
		from := meta.ClusterID
		if from == clusterID { // the command is repeated
			from = meta.ForkedFrom[len(meta.ForkedFrom)-1]
		}
		if i > 0 && from != original {
			return fmt.Errorf("%s belongs to cluster %s and %s to cluster %s: fork one cluster at a time", dirs[0], original, dir, from)
		}
		original, nodes[i] = from, meta.NodeID
	}
	question := fmt.Sprintf("After the fork, node %s can never rejoin cluster %s on this data. Fork only copies.\nChange the cluster id to %s?",
		client.IDs(nodes), original, clusterID)
	if err := confirm(ctx, question); err != nil {
		return err
	}
	for i, dir := range dirs {
		if err := cluster.Fork(fsys, dir, filepath.Join(dir, metadataDir), clusterID); err != nil {
			return fmt.Errorf("cannot fork %s; repeat the command with --cluster-id %s: %w", dir, clusterID, err)
		}
		fields := []field{{"id", nodes[i]}, {"cluster", clusterID}, {"forkedFrom", original}}
		if err := d.show(item{kind: "node", name: clusterID, fields: fields}); err != nil {
			return err
		}
	}
	return nil
}
