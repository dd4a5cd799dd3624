package admin

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// replacedDisk is the output of node replace-disk. It names partitions as topic:partition.
type replacedDisk struct {
	nodeDir
	DryRun     bool     `json:"dryRun"`
	Replicas   int32    `json:"replicas"`   // in the old directory
	LastCopies []string `json:"lastCopies"` // no other node can supply them, so they stay offline
	Emptied    []string `json:"emptied"`    // they had no other replica, and restart empty
	Found      []string `json:"found"`      // they have no other replica, but a log in another directory
	Unverified []string `json:"unverified"` // their former replicas may have records that the object store has lost

	drained, acceptLoss bool
}

func (c *connection) nodeReplaceDisk() *cobra.Command {
	var f consent
	var acceptLoss bool
	cmd := &cobra.Command{
		Use:   "replace-disk ID PATH",
		Short: "Replace an offline data directory of a running node",
		Long: "Abandons the offline data directory at PATH, formats the empty disk that you have mounted there, and lets the node\n" +
			"copy its replicas from other nodes. If PATH is no longer in log.dirs, the replicas go to the other directories.\n\n" +
			"A partition whose last complete copy was on the old disk stays offline; the command names these partitions. It returns\n" +
			"when the copying starts. For the directory with the node's metadata, start the node with --replace-disk instead.",
		Example: "  chronik-server node replace-disk 2 /mnt/disk2/chronik --dry-run\n  chronik-server node replace-disk 2 /mnt/disk2/chronik",
		Args:    command.RangeArgs(2, 2, "a node ID and a path"),
	}
	f.add(cmd, "check the new disk and show the effect without changing anything")
	cmd.Flags().BoolVar(&acceptLoss, "accept-loss", false, "restart partitions empty if their only replica was on this disk, or on one that was replaced earlier")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		d, err := parseNodeDir(args[:1], args[1])
		if err != nil {
			return err
		}
		return c.Run(cmd, true, func(ctx context.Context) error {
			r, err := c.replaceDisk(ctx, d, acceptLoss, true)
			if err != nil {
				return err
			}
			if !f.dryRun {
				if err := c.confirmReplacement(ctx, f, r); err != nil {
					return err
				}
				if r, err = c.replaceDisk(ctx, d, acceptLoss, false); err != nil {
					return err
				}
			}
			return c.Print(command.Result{Value: r, Names: d.names(), Table: r.table})
		})
	}
	return cmd
}

// confirmReplacement lets a script continue without --yes, unless records are abandoned.
func (c *connection) confirmReplacement(ctx context.Context, f consent, r replacedDisk) error {
	var risks []string
	if len(r.LastCopies) > 0 {
		risks = append(risks, fmt.Sprintf("the old disk has the last complete copy of %s; keep it, and recover it if you can", strings.Join(r.LastCopies, " ")))
	}
	if len(r.Unverified) > 0 {
		risks = append(risks, r.unverifiedRisk())
	}
	switch {
	case f.yes:
		return nil
	case len(r.Emptied) > 0:
		c.Warn(append(risks, "all records of "+strings.Join(r.Emptied, " ")+" will be lost, except those in the object store")...)
		return c.Confirm(ctx, "Continue?")
	}
	return c.Caution(ctx, risks...)
}

func (c *connection) replaceDisk(ctx context.Context, d nodeDir, acceptLoss, dryRun bool) (replacedDisk, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	dirs, err := c.describeDirs(ctx, d.Node)
	if err != nil {
		return replacedDisk{}, err
	}
	if _, found := dirs[d.Path]; !found && !acceptLoss { // the node forgets the path of a replaced disk that is not in log.dirs
		return replacedDisk{}, d.notAmong(dirs)
	}
	drained, _ := c.dirList(ctx, d.Node, drainedLogDirs) // only for a note
	var unverified []string
	if dirs[d.Path].Err != nil {
		if unverified, err = c.listNeededLogs(ctx, d); err != nil {
			return replacedDisk{}, err
		}
	}
	resp, err := client.Call(ctx, c.Kafka.Broker(int(d.Node)), &adminv1.Request{Operation: &adminv1.Request_ReplaceDisk{
		ReplaceDisk: &adminv1.ReplaceDiskRequest{Path: d.Path, ValidateOnly: dryRun, AcceptLoss: acceptLoss},
	}})
	r := resp.GetReplaceDisk()
	return replacedDisk{
		d, dryRun, r.GetReplicas(), client.NonNil(r.GetLastCopies()), client.NonNil(r.GetEmptied()), client.NonNil(r.GetFound()),
		client.NonNil(unverified), drained.has(d), acceptLoss,
	}, err
}

func (r replacedDisk) unverifiedRisk() string {
	return "former replicas on the old disk may have records that the object store has lost; keep that disk if it still works: " +
		strings.Join(r.Unverified, " ")
}

func (r replacedDisk) table(t *command.Table) {
	remaining := int(r.Replicas) - len(r.LastCopies) - len(r.Emptied)
	if r.acceptLoss {
		remaining -= len(r.Found)
	}
	copied := client.Plural(remaining, "replica")
	if r.DryRun {
		t.Line("%s can be replaced: %s to copy from other nodes", r.nodeDir, copied)
	} else {
		t.Line("%s is replaced: %s to copy from other nodes; 'chronik-server cluster status' shows the progress", r.nodeDir, copied)
	}
	if len(r.Emptied) > 0 {
		t.Line("these partitions restart empty: %s", strings.Join(r.Emptied, " "))
		t.Line("a tiered partition keeps its uploaded records; to recover records from a backup, run 'chronik-server backup restore' " +
			"with --as, and with a --point from before the replacement")
	}
	if len(r.LastCopies) > 0 {
		t.Line("no other node has all records of these partitions, so they stay offline: %s", strings.Join(r.LastCopies, " "))
		t.Line("add the old disk to log.dirs, or abandon the records: with --accept-loss if a partition has one replica, " +
			"and otherwise with 'chronik-server partition elect --unclean'")
	}
	if found := strings.Join(r.Found, " "); found != "" && r.acceptLoss {
		t.Line("these partitions continue with logs in other directories, which may lack records or contain deleted ones: %s", found)
	} else if found != "" {
		t.Line("these partitions have logs in other directories, which the node can verify only with the old disk in log.dirs: %s", found)
	}
	if len(r.Unverified) > 0 {
		t.Line("%s", r.unverifiedRisk())
	}
	if r.drained {
		t.Line("the directory stays drained until you run 'chronik-server node uncordon %d --dir %s'", r.Node, r.Path)
	}
	if r.DryRun {
		t.Line("dry run: nothing was changed")
	}
}
