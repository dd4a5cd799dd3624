package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/text"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const spaceAdvice = "add space, lower the local retention of tiered topics, or move partitions to other nodes"

// dirDrain is the output of node drain --dir.
type dirDrain struct {
	nodeDir
	DryRun   bool  `json:"dryRun"`
	Finished bool  `json:"finished"`
	Offline  bool  `json:"offline"`           // the replicas are copied from other nodes
	Metadata bool  `json:"metadataDirectory"` // the node still needs the disk afterward
	Replicas int32 `json:"replicas"`
	Bytes    int64 `json:"bytes"` // 0 for an offline directory
	// Waiting explains why some of the replicas cannot be copied.
	Waiting []string `json:"waiting"`

	emptied bool // see emptiedMetadataDir
}

func (p dirDrain) result() command.Result {
	return command.Result{Value: p, Names: p.names(), Table: func(t *command.Table) {
		if replicas := client.Plural(p.Replicas, "replica"); p.Offline {
			t.Line("%s is offline: %s to copy from other nodes", p.nodeDir, replicas)
		} else {
			t.Line("%s: %s to move to the node's other directories (%s)", p.nodeDir, replicas, text.FormatBytes(p.Bytes))
		}
		for _, reason := range p.Waiting {
			t.Line("the drain cannot finish yet: %s", reason)
		}
		if p.Metadata {
			t.Line("do not remove this disk: it also has the node's metadata, which a drain does not move")
		}
		if p.DryRun {
			t.Line("dry run: nothing was changed")
		}
	}}
}

// drainDir prints in the same order as runMoves.
func (c *connection) drainDir(cmd *cobra.Command, f moveFlags, d nodeDir) error {
	return c.Run(cmd, true, func(untimed context.Context) error {
		ctx, cancel := context.WithTimeout(untimed, c.Timeout)
		defer cancel()
		plan, err := c.planDirDrain(ctx, d)
		if err != nil {
			return err
		}
		plan.DryRun = f.dryRun
		if f.dryRun || c.Format == "table" {
			if err := c.Print(plan.result()); err != nil || f.dryRun {
				return err
			}
		}
		if !f.yes && plan.Replicas > 0 && c.AtTerminal() && c.ErrIsTerminal() {
			if err := c.Confirm(untimed, "Continue?"); err != nil {
				return err
			}
		}
		ctx, cancel = context.WithTimeout(untimed, c.Timeout)
		defer cancel()
		if !plan.emptied {
			err = c.setDirState(ctx, d, adminv1.SetDirectoryStateRequest_STATE_DRAINED)
		}
		if err != nil {
			return err
		}
		outcome := "the drain has started; 'chronik-server cluster disk' shows the progress"
		if !f.noWait {
			waiting, cancel := c.Limit(untimed, cmd)
			defer cancel()
			err = c.awaitDirDrain(waiting, d, plan.Offline)
			plan.Finished, outcome = err == nil, d.String()+" is drained"
		}
		if c.Format != "table" {
			return errors.Join(err, c.Print(plan.result()))
		}
		if err == nil {
			_, err = fmt.Fprintln(c.Out, outcome)
		}
		return err
	})
}

// planDirDrain fails if the replicas have no directory to go to.
func (c *connection) planDirDrain(ctx context.Context, d nodeDir) (dirDrain, error) {
	dirs, err := c.describeDirs(ctx, d.Node)
	if err != nil {
		return dirDrain{}, err
	}
	emptied, err := c.emptiedMetadataDir(ctx, d, dirs)
	if emptied || err != nil {
		return dirDrain{nodeDir: d, Metadata: true, Waiting: []string{}, emptied: true}, err
	}
	err = c.checkDir(ctx, d, dirs)
	if err != nil {
		return dirDrain{}, err
	}
	needed, err := c.listNeededLogs(ctx, d)
	if err != nil {
		return dirDrain{}, err
	}
	targets, err := c.targetDirs(ctx, d, dirs, needed.GetDevices())
	if err != nil {
		return dirDrain{}, err
	}
	if len(targets) == 0 {
		return dirDrain{}, fmt.Errorf("cannot drain %s: the node's other directories are cordoned, drained or offline; "+
			"uncordon one of them, or omit --dir to drain the node", d)
	}
	targets = byFileSystem(targets, needed.GetDevices())
	offline := d.offline(dirs, needed)
	if offline {
		if names, size := oversizedCopies(dirs, targets, needed.GetReplicas(), c.replicaSizes(ctx)); size > 0 {
			return dirDrain{}, fmt.Errorf("cannot drain %s: no other directory has room left for %s (%s); replace a failed disk, %s",
				d, metadata.Clip(strings.Join(names, " ")), text.FormatBytes(size), spaceAdvice)
		}
	}
	work := dirWork(d, dirs, needed.GetReplicas(), offline)
	if names := oversized(dirs[d.Path], targets); len(names) > 0 {
		work.Waiting = append(work.Waiting, "no other directory has room for "+metadata.Clip(strings.Join(names, " "))+"; "+spaceAdvice)
	}
	return dirDrain{
		nodeDir: d, Offline: offline, Metadata: needed.GetMetadataDirectory(), Replicas: work.GetPartitions(), Bytes: work.GetBytes(),
		Waiting: client.NonNil(work.GetWaiting()),
	}, nil
}

// emptiedMetadataDir reports whether an earlier drain has emptied a separate metadata directory, which the node then no longer lists.
func (c *connection) emptiedMetadataDir(ctx context.Context, d nodeDir, dirs kadm.DescribedLogDirs) (bool, error) {
	if _, listed := dirs[d.Path]; listed {
		return false, nil
	}
	drained, err := c.dirList(ctx, d.Node, metadata.DrainedLogDirs)
	if err != nil || !drained.has(d) {
		return false, err
	}
	needed, err := c.listNeededLogs(ctx, d)
	return needed.GetMetadataDirectory(), err
}

// targetDirs returns the directories of a node, other than d, that accept replicas.
func (c *connection) targetDirs(ctx context.Context, d nodeDir, dirs kadm.DescribedLogDirs, devices map[string]uint64) ([]kadm.DescribedLogDir, error) {
	targets := slices.DeleteFunc(dirs.Sorted(), func(o kadm.DescribedLogDir) bool {
		return !acceptsReplicas(devices, o.Dir) || o.Err != nil || o.Dir == d.Path
	})
	for _, name := range []string{metadata.DrainedLogDirs, metadata.CordonedLogDirs} {
		list, err := c.dirList(ctx, d.Node, name)
		if err != nil {
			return nil, err
		}
		targets = slices.DeleteFunc(targets, func(o kadm.DescribedLogDir) bool { return list.all() || list.has(nodeDir{d.Node, o.Dir}) })
	}
	return targets, nil
}

// byFileSystem merges the directories that share their free space.
func byFileSystem(dirs []kadm.DescribedLogDir, devices map[string]uint64) (merged []kadm.DescribedLogDir) {
	for _, d := range dirs {
		at := slices.IndexFunc(merged, func(o kadm.DescribedLogDir) bool { return devices[d.Dir] != 0 && devices[d.Dir] == devices[o.Dir] })
		if at < 0 {
			at, merged = len(merged), append(merged, d)
			merged[at].Topics = kadm.DescribedLogDirTopics{}
		}
		for topic, partitions := range d.Topics {
			if merged[at].Topics[topic] == nil {
				merged[at].Topics[topic] = map[int32]kadm.DescribedLogDirPartition{}
			}
			maps.Copy(merged[at].Topics[topic], partitions)
		}
	}
	return merged
}

// replicaSizes returns the directories of the nodes that respond, and warns of the others.
func (c *connection) replicaSizes(ctx context.Context) kadm.DescribedAllLogDirs {
	describing, cancel := context.WithTimeout(ctx, c.Timeout/2)
	defer cancel()
	all, err := c.Admin.DescribeAllLogDirs(describing, nil)
	if err != nil {
		c.Warn(fmt.Sprintf("cannot read the sizes of all replicas, so they may not fit: %v", err))
	}
	return all
}

// roomForCopies returns how many bytes of copies from other nodes fit in each target, or nil if a size is unknown. The node
// does not know how large a copy will be, so it may start all in the target with the most room. That one accepts them until it
// rejects writes, but moves fill the others only to 90%.
func roomForCopies(targets []kadm.DescribedLogDir, replicas []*adminv1.ListNeededLogsResponse_Replica, all kadm.DescribedAllLogDirs) (room []int64) {
	targets = slices.Clone(targets)
	slices.SortStableFunc(targets, func(a, b kadm.DescribedLogDir) int { return cmp.Compare(b.UsableBytes, a.UsableBytes) })
	for i, to := range targets {
		if to.TotalBytes <= 0 {
			return nil
		}
		free := to.UsableBytes - to.TotalBytes/10
		if i == 0 {
			free = to.UsableBytes - min(to.TotalBytes/20, 5<<30)
		}
		for _, r := range replicas {
			if p, here := to.Topics[r.GetTopic()][r.GetPartition()]; here && !r.GetInSync() { // for example, from an earlier drain
				free -= max(0, fullSize(all, r)-p.Size)
			}
		}
		room = append(room, max(0, free))
	}
	return room
}

// oversizedCopies returns the replicas of an offline directory for which the targets have no room left, and their total size.
func oversizedCopies(dirs kadm.DescribedLogDirs, targets []kadm.DescribedLogDir, replicas []*adminv1.ListNeededLogsResponse_Replica,
	all kadm.DescribedAllLogDirs,
) (names []string, size int64) {
	room := roomForCopies(targets, replicas, all)
	if room == nil {
		return nil, 0
	}
	var copies []kadm.DescribedLogDirPartition
	for _, r := range replicas {
		if _, listed := client.CurrentReplica(dirs, r.GetTopic(), r.GetPartition()); !listed && !r.GetAwaitedElsewhere() {
			copies = append(copies, kadm.DescribedLogDirPartition{Topic: r.GetTopic(), Partition: r.GetPartition(), Size: fullSize(all, r)})
		}
	}
	return placeLogs(copies, room)
}

// fullSize returns the largest size that any node reports for a partition.
func fullSize(all kadm.DescribedAllLogDirs, r *adminv1.ListNeededLogsResponse_Replica) (size int64) {
	for _, dirs := range all {
		if p, ok := client.CurrentReplica(dirs, r.GetTopic(), r.GetPartition()); ok {
			size = max(size, p.Size)
		}
	}
	return size
}

// oversized returns the logs of a directory for which the targets have no room left.
func oversized(dir kadm.DescribedLogDir, targets []kadm.DescribedLogDir) (names []string) {
	logs := slices.DeleteFunc(dir.Topics.Sorted(), func(p kadm.DescribedLogDirPartition) bool { return p.IsFuture })
	room := make([]int64, len(targets))
	for i, to := range targets {
		if to.TotalBytes <= 0 {
			return nil
		}
		room[i] = to.UsableBytes - to.TotalBytes/10 // a drain fills a disk to at most 90%
		to.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			if p.IsFuture {
				room[i] -= max(0, dir.Topics[p.Topic][p.Partition].Size-p.Size)
			}
		})
		logs = slices.DeleteFunc(logs, func(p kadm.DescribedLogDirPartition) bool { return to.Topics[p.Topic][p.Partition].IsFuture })
	}
	names, _ = placeLogs(logs, room)
	return names
}

// placeLogs subtracts logs from the room of some directories, and returns those that fit in none, with their total size. Like a
// drain, it places the largest first.
func placeLogs(logs []kadm.DescribedLogDirPartition, room []int64) (names []string, size int64) {
	slices.SortStableFunc(logs, func(a, b kadm.DescribedLogDirPartition) int { return cmp.Compare(b.Size, a.Size) })
	for _, p := range logs {
		if most := slices.Max(room); p.Size <= most {
			room[slices.Index(room, most)] -= p.Size
		} else {
			names = append(names, fmt.Sprintf("%s-%d", p.Topic, p.Partition))
			size += p.Size
		}
	}
	return names, size
}

// dirWork returns what a drain still has to do. A node lists no logs of an offline directory, so that drain
// lasts until each replica of the node is in an online directory, and in sync. With wasOffline, that also applies if the
// directory has returned since, or the node has forgotten it, which happens as soon as the new logs are created.
func dirWork(d nodeDir, dirs kadm.DescribedLogDirs, replicas []*adminv1.ListNeededLogsResponse_Replica, wasOffline bool) *clusterv1.BalanceStatus_Work {
	work, dir := &clusterv1.BalanceStatus_Work{}, dirs[d.Path]
	recopies := wasOffline || dir.Err != nil
	dir.Topics.Each(func(p kadm.DescribedLogDirPartition) {
		if !p.IsFuture { // the drain cancels that move
			work.Partitions++
			work.Bytes += p.Size
		}
	})
	var offline []string
	for _, other := range dirs.Sorted() {
		if other.Err != nil && other.Dir != d.Path {
			offline = append(offline, other.Dir)
		}
		other.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			if source, here := dir.Topics[p.Topic][p.Partition]; here && p.IsFuture && !source.IsFuture {
				work.InProgress++
				work.Bytes -= min(p.Size, source.Size)
			}
		})
	}
	if !recopies && len(offline) > 0 {
		return work // the unlisted replicas are in the other directories
	}
	var unlisted, leaderless int
	for _, r := range replicas {
		switch _, listed := client.CurrentReplica(dirs, r.GetTopic(), r.GetPartition()); {
		case !listed:
			work.Partitions++
			unlisted++
			if r.GetLeaderless() {
				leaderless++
			}
		case recopies && !r.GetInSync():
			work.Partitions++
			work.InProgress++
		}
	}
	if leaderless > 0 {
		work.Waiting = append(work.Waiting, "no other node can supply "+client.Plural(leaderless, "partition")+"; see 'chronik-server cluster status'")
	}
	if unlisted > 0 && len(offline) > 0 {
		work.Waiting = append(work.Waiting, "the remaining replicas may be in "+strings.Join(offline, " or ")+", which is offline too; drain or replace it")
	}
	return work
}

// errUndrained means that a node does not list a directory in drained.log.dirs.
var errUndrained = errors.New("the node has not applied " + metadata.DrainedLogDirs)

// pollDirDrain returns the remaining work. It sets wasOffline if the directory is offline.
func (c *connection) pollDirDrain(ctx context.Context, d nodeDir, wasOffline *bool) (*clusterv1.BalanceStatus_Work, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	dirs, err := c.describeDirs(ctx, d.Node)
	if err != nil {
		return nil, err
	}
	if list, err := c.dirList(ctx, d.Node, metadata.DrainedLogDirs); err != nil {
		return nil, err
	} else if !list.has(d) {
		return nil, errUndrained
	}
	needed, err := c.listNeededLogs(ctx, d)
	if err != nil {
		return nil, err
	}
	*wasOffline = *wasOffline || d.offline(dirs, needed)
	work := dirWork(d, dirs, needed.GetReplicas(), *wasOffline)
	if work.GetPartitions() == 0 { // a move into the directory may still finish before it is canceled
		work.Partitions = int32(len(dirs[d.Path].Topics.Sorted()))
	}
	if work.GetPartitions() == 0 {
		return neededLogs(needed.GetPartitions()), nil
	}
	if dir, listed := dirs[d.Path]; !listed || dir.Err != nil {
		return work, nil
	}
	// The problems only explain a wait, so an error is ignored.
	resp, _ := client.Call(ctx, c.Kafka.Broker(int(d.Node)), &adminv1.Request{Operation: &adminv1.Request_ListProblems{ListProblems: &adminv1.ListProblemsRequest{}}})
	for _, p := range resp.GetListProblems().GetProblems() {
		if message := string(p.GetMessage()); namesPath(message, d.Path) {
			work.Waiting = append(work.Waiting, message)
		}
	}
	return work, nil
}

// namesPath reports whether a message names a directory or one of its files, and not only a path such as /data10 for /data1.
func namesPath(message, path string) bool {
	const separators = " ,:;()'\""
	parts := strings.Split(" "+message+" ", path)
	for i, after := range parts[1:] {
		if before := parts[i]; strings.TrimRight(before, separators) != before && strings.IndexAny(after, separators+`/\`) == 0 {
			return true
		}
	}
	return false
}

// neededLogs returns the work that remains in a directory without replicas.
func neededLogs(needed []string) *clusterv1.BalanceStatus_Work {
	work := &clusterv1.BalanceStatus_Work{Partitions: int32(len(needed))}
	if len(needed) > 0 {
		work.Waiting = []string{"offline or former replicas in the directory may have the last copy of records, so keep its disk until " +
			"they are repaired or verified; see 'chronik-server cluster status': " + metadata.Clip(strings.Join(needed, " "))}
	}
	return work
}

func (c *connection) listNeededLogs(ctx context.Context, d nodeDir) (*adminv1.ListNeededLogsResponse, error) {
	resp, err := client.Call(ctx, c.Kafka.Broker(int(d.Node)), &adminv1.Request{Operation: &adminv1.Request_ListNeededLogs{
		ListNeededLogs: &adminv1.ListNeededLogsRequest{Path: d.Path},
	}})
	return resp.GetListNeededLogs(), err
}

// awaitDirDrain shows the progress until the directory is empty. It outlasts a restart of the node.
func (c *connection) awaitDirDrain(ctx context.Context, d nodeDir, wasOffline bool) error {
	bar := newProgressBar(c.Err, c.ErrIsTerminal())
	defer bar.clear()
	for started := false; ctx.Err() == nil; {
		switch work, err := c.pollDirDrain(ctx, d, &wasOffline); {
		case errors.Is(err, errUndrained) && started:
			return fmt.Errorf("%s was uncordoned, which has canceled its drain", d)
		case errors.Is(err, errUndrained):
		case errors.Is(err, kerr.ClusterAuthorizationFailed):
			return err
		case err == nil && work.GetPartitions() == 0:
			return nil
		case err == nil:
			started = true
			bar.update(work, bar.rate, time.Now()) // replica.copy.rate does not apply within a node
		case ctx.Err() == nil:
			bar.explain([]string{fmt.Sprintf("node %d does not respond; check 'chronik-server cluster status'", d.Node)})
			c.Kafka.ForceMetadataRefresh()
		}
		select {
		case <-ctx.Done():
		case <-time.After(statusEvery):
		}
	}
	why := "stopped waiting"
	if command.TimedOut(ctx) {
		why = fmt.Sprintf("not finished within %v (%s)", c.Timeout, bar.summary())
	}
	return command.WithCode(command.ExitFailed, fmt.Errorf("%s; the drain continues: 'chronik-server cluster disk' shows the progress, "+
		"and 'chronik-server node uncordon %d --dir %s' cancels it", why, d.Node, text.ShellWord(d.Path)))
}
