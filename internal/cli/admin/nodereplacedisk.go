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

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/groups"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/restores"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/text"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

const (
	registryPartition = metadata.SchemaRegistryTopic + ":0"
	registryRisk      = `consumers cannot decode the records of lost schemas; follow "Recover lost schemas" in docs/applications/schemas.md`
)

// replacedDisk is the output of node replace-disk. It names partitions as topic:partition.
type replacedDisk struct {
	nodeDir
	DryRun     bool     `json:"dryRun"`
	Replicas   int32    `json:"replicas"`   // in the old directory
	LastCopies []string `json:"lastCopies"` // no other node can supply them, so they stay offline
	Emptied    []string `json:"emptied"`    // they had no other replica, and restart empty
	Mirrored   []string `json:"mirrored"`   // the partitions in Emptied that a mirror copies again
	Stopped    []string `json:"stopped"`    // the partitions in Emptied whose mirrored topic has stopped
	Found      []string `json:"found"`      // they have no other replica, but a log in another directory
	Unverified []string `json:"unverified"` // their former replicas may have records that the object store has lost
	Restoring  []string `json:"restoring"`  // they had no other replica, and their unfinished restore starts again
	// GroupsToReset has, for each consumer group, the emptied partitions in which it has committed an offset.
	GroupsToReset map[string][]string `json:"groupsToReset"`
	// MissingBytes is the size of the replicas for which no directory has room left.
	MissingBytes int64 `json:"missingBytes"`

	groupsErr  error  // why GroupsToReset may be incomplete
	closed     string // see closedState
	acceptLoss bool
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
			// Before the replacement, no group can have committed an offset of the new records.
			stale, groupsErr := c.groupsWithOffsets(ctx, r.reusingOffsets())
			missing := r.MissingBytes
			if !f.dryRun {
				if err := c.confirmReplacement(ctx, f, r); err != nil {
					return err
				}
				if r, err = c.replaceDisk(ctx, d, acceptLoss, false); err != nil {
					return err
				}
			}
			r.GroupsToReset, r.groupsErr, r.MissingBytes = stale, groupsErr, missing
			return c.Print(command.Result{Value: r, Names: d.names(), Table: r.table})
		})
	}
	return cmd
}

// confirmReplacement lets a script continue without --yes, unless records are abandoned.
func (c *connection) confirmReplacement(ctx context.Context, f consent, r replacedDisk) error {
	var risks []string
	if len(r.LastCopies) > 0 {
		risks = append(risks, fmt.Sprintf("the old disk may have the last complete copy of %s; keep it, and recover it if you can", strings.Join(r.LastCopies, " ")))
	}
	if len(r.Unverified) > 0 {
		risks = append(risks, r.unverifiedRisk())
	}
	if r.MissingBytes > 0 {
		risks = append(risks, r.spaceRisk())
	}
	if slices.Contains(r.Emptied, registryPartition) {
		risks = append(risks, registryRisk)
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
	closed, err := c.closedState(ctx, d)
	if err != nil && dryRun {
		c.Warn("cannot check whether the directory is cordoned: " + client.ErrorText(err, ""))
	}
	needed, err := c.listNeededLogs(ctx, d)
	if err != nil {
		return replacedDisk{}, err
	}
	if !d.offline(dirs, needed) { // no directory is abandoned, so there is nothing to warn of
		needed = nil
	}
	var restored []*adminv1.TopicRestore
	if acceptLoss { // first, because a restore may finish immediately after the replacement
		restored, err = restores.Describe(ctx, c.Kafka)
		if err != nil && dryRun {
			c.Warn("cannot check for unfinished restores, whose partitions would lose no records: " + client.ErrorText(err, ""))
		}
	}
	resp, err := client.Call(ctx, c.Kafka.Broker(int(d.Node)), &adminv1.Request{Operation: &adminv1.Request_ReplaceDisk{
		ReplaceDisk: &adminv1.ReplaceDiskRequest{Path: d.Path, ValidateOnly: dryRun, AcceptLoss: acceptLoss},
	}})
	if err != nil {
		return replacedDisk{}, err
	}
	r := resp.GetReplaceDisk()
	var origins map[string]*mirrors.Origin
	if len(r.GetMirrored()) > 0 {
		origins, err = mirrors.Origins(ctx, c.Kafka)
		if err != nil && dryRun {
			c.Warn("cannot check for stopped mirrored topics, which are not copied again: " + client.ErrorText(err, ""))
		}
	}
	var missing int64
	if dryRun && needed != nil {
		missing = c.missingSpace(ctx, d, dirs, needed, r.GetNewDisk(), closed != "")
	}
	return replacedDisk{
		nodeDir: d, DryRun: dryRun, Replicas: r.GetReplicas(), LastCopies: client.NonNil(r.GetLastCopies()),
		Emptied: client.NonNil(r.GetEmptied()), Found: client.NonNil(r.GetFound()), Unverified: client.NonNil(needed.GetUnverifiedOffline()),
		Mirrored: client.NonNil(r.GetMirrored()), MissingBytes: missing, closed: closed, acceptLoss: acceptLoss,
	}.withRestores(restored).withOrigins(origins), nil
}

// closedState returns "drained" or "cordoned" if new replicas avoid a directory, and otherwise "".
func (c *connection) closedState(ctx context.Context, d nodeDir) (string, error) {
	for _, name := range []string{metadata.DrainedLogDirs, metadata.CordonedLogDirs} {
		list, err := c.dirList(ctx, d.Node, name)
		if err != nil {
			return "", err
		}
		if list.all() || list.has(d) {
			return strings.TrimSuffix(name, ".log.dirs"), nil
		}
	}
	return "", nil
}

// missingSpace returns the size of the replicas of an offline directory that fit neither on the new disk nor on the others.
func (c *connection) missingSpace(ctx context.Context, d nodeDir, dirs kadm.DescribedLogDirs, needed *adminv1.ListNeededLogsResponse,
	disk *adminv1.ReplaceDiskResponse_Disk, closed bool,
) int64 {
	targets, err := c.targetDirs(ctx, d, dirs, needed.GetDevices())
	if err != nil {
		c.Warn(fmt.Sprintf("cannot check whether the replicas fit: %v", err))
		return 0
	}
	devices := map[string]uint64{"": disk.GetDevice()} // withNewDisk adds it without a path
	maps.Copy(devices, needed.GetDevices())
	usable := maps.Clone(dirs) // without a separate metadata directory, which is listed while it has logs
	maps.DeleteFunc(usable, func(path string, _ kadm.DescribedLogDir) bool { return !acceptsReplicas(devices, path) })
	targets = byFileSystem(withNewDisk(usable, targets, disk, closed), devices)
	_, size := oversizedCopies(dirs, targets, needed.GetReplicas(), c.replicaSizes(ctx))
	return size
}

// withNewDisk returns the directories that get the replicas of a replaced one. Cordoned directories do only if no other one is
// open. The disk is nil if its path is not in log.dirs.
func withNewDisk(dirs kadm.DescribedLogDirs, open []kadm.DescribedLogDir, disk *adminv1.ReplaceDiskResponse_Disk, closed bool) []kadm.DescribedLogDir {
	var added []kadm.DescribedLogDir
	if disk != nil {
		added = append(added, kadm.DescribedLogDir{TotalBytes: disk.GetTotalBytes(), UsableBytes: disk.GetFreeBytes()})
	}
	if !closed {
		open = slices.Concat(open, added)
	}
	if len(open) > 0 {
		return open
	}
	return append(added, slices.DeleteFunc(dirs.Sorted(), func(d kadm.DescribedLogDir) bool { return d.Err != nil })...)
}

// withRestores moves the partitions that are being restored from Emptied to Restoring. They lose nothing, and a reset would
// make their groups repeat all records.
func (r replacedDisk) withRestores(topics []*adminv1.TopicRestore) replacedDisk {
	r.Restoring = []string{}
	for _, t := range topics {
		for _, p := range t.GetPending() {
			name := fmt.Sprintf("%s:%d", t.GetTopic(), p.GetPartition())
			if i := slices.Index(r.Emptied, name); i >= 0 {
				r.Emptied, r.Restoring = slices.Delete(r.Emptied, i, i+1), append(r.Restoring, name)
			}
		}
	}
	return r
}

// withOrigins moves the partitions of stopped topics from Mirrored to Stopped. Their source may no longer have the records.
func (r replacedDisk) withOrigins(origins map[string]*mirrors.Origin) replacedDisk {
	all := r.Mirrored
	r.Mirrored, r.Stopped = []string{}, []string{}
	for _, partition := range all {
		topic, _, _ := strings.Cut(partition, ":")
		if origin := origins[topic]; origin != nil && origin.State == mirrors.Stopped {
			r.Stopped = append(r.Stopped, partition)
		} else {
			r.Mirrored = append(r.Mirrored, partition)
		}
	}
	return r
}

// reusingOffsets returns the emptied partitions in which consumers find other records at the old offsets. A mirror restores the
// same records, and would stop copying the offsets of a group that was reset.
func (r replacedDisk) reusingOffsets() []string {
	return slices.DeleteFunc(slices.Clone(r.Emptied), func(partition string) bool {
		return slices.Contains(r.Mirrored, partition) || slices.Contains(r.Stopped, partition) || partition == registryPartition
	})
}

// groupsWithOffsets returns, for each consumer group, the given partitions in which it has committed an offset above 0.
// With an error, it returns the groups that it could read. It omits share groups, whose state follows a truncated log.
func (c *connection) groupsWithOffsets(ctx context.Context, partitions []string) (map[string][]string, error) {
	found := map[string][]string{}
	if len(partitions) == 0 {
		return found, nil
	}
	ctx, cancel := context.WithTimeout(ctx, min(c.Timeout, 5*time.Second)) // a coordinator's log may be on the lost disk
	defer cancel()
	leaderless, _, err := c.groupOps().Leaderless(ctx)
	if leaderless > 0 { // ListGroups omits their groups without an error
		err = errors.New("a partition of __consumer_offsets has no leader")
	}
	listed, listErr := client.ListGroups(ctx, c.Kafka)
	err = cmp.Or(err, listErr)
	names := slices.DeleteFunc(listed.Groups(), func(name string) bool { return strings.EqualFold(listed[name].GroupType, groups.Share) })
	for name, response := range c.groupOps().FetchCommitted(ctx, names...) {
		err = cmp.Or(err, response.Err)
		for _, o := range response.Fetched.Sorted() {
			partition := fmt.Sprintf("%s:%d", o.Topic, o.Partition)
			if o.At > 0 && slices.Contains(partitions, partition) {
				found[name] = append(found[name], partition)
			}
		}
	}
	return found, err
}

// adviseResets is needed because librdkafka does not validate the leader epoch of a committed offset when it starts.
func (r replacedDisk) adviseResets(t *command.Table) {
	t.Line("consumer groups keep their old offsets, and can skip the new records below them; after the replacement, stop each group " +
		"of these partitions, and run 'chronik-server group reset GROUP --topic TOPIC:PARTITION --to-earliest --execute'")
	for _, name := range slices.Sorted(maps.Keys(r.GroupsToReset)) {
		t.Line("group %q has old offsets in %s", name, strings.Join(r.GroupsToReset[name], " "))
	}
	if r.groupsErr != nil {
		t.Line("cannot read the offsets of all groups: %v; find the others with 'chronik-server group describe'", r.groupsErr)
	}
}

// adviseCoordinators explains how the loss of a coordinator's log affects the topics on other disks.
func (r replacedDisk) adviseCoordinators(t *command.Table) {
	emptied := func(topic string) bool {
		return slices.ContainsFunc(r.Emptied, func(partition string) bool { return strings.HasPrefix(partition, topic+":") })
	}
	if emptied(metadata.TransactionStateTopic) {
		t.Line("open transactions lose their coordinator, and then block read_committed consumers of any topic; after the replacement, " +
			"run 'chronik-server txn find-hanging --min-age 0', and abort them")
	}
	if emptied(metadata.OffsetsTopic) || emptied(metadata.ShareGroupStateTopic) {
		t.Line("groups of any topic lose their positions, and can then skip or repeat records; stop their consumers, and reset " +
			"their offsets after the replacement, unless a mirror copies them")
	}
	if emptied(metadata.SchemaRegistryTopic) {
		t.Line("%s", registryRisk)
	}
	if emptied(health.ExternalRegistryTopic) {
		t.Line("%s", health.ExternalRegistryLossWarning)
	}
}

func (r replacedDisk) unverifiedRisk() string {
	return "former replicas on the old disk may have records that the object store has lost; keep that disk if it still works: " +
		strings.Join(r.Unverified, " ")
}

func (r replacedDisk) spaceRisk() string {
	advice := spaceAdvice
	if r.closed != "" {
		advice = "uncordon the directory, " + advice
	}
	return fmt.Sprintf("no directory that accepts replicas has room left for %s of them, and a full directory rejects writes; %s",
		text.FormatBytes(r.MissingBytes), advice)
}

func (r replacedDisk) table(t *command.Table) {
	remaining := int(r.Replicas) - len(r.LastCopies) - len(r.Emptied) - len(r.Restoring)
	if r.acceptLoss {
		remaining -= len(r.Found)
	}
	copied := client.Plural(remaining, "replica")
	if r.DryRun {
		t.Line("%s can be replaced: %s to copy from other nodes", r.nodeDir, copied)
	} else {
		t.Line("%s is replaced: %s to copy from other nodes; 'chronik-server cluster status' shows the progress", r.nodeDir, copied)
	}
	if len(r.Restoring) > 0 {
		t.Line("these partitions are restored from their backup again, and lose no records: %s", strings.Join(r.Restoring, " "))
	}
	if len(r.Emptied) > 0 {
		t.Line("these partitions restart empty: %s", strings.Join(r.Emptied, " "))
	}
	if slices.ContainsFunc(r.Emptied, func(partition string) bool { return partition != registryPartition }) {
		t.Line("a tiered partition keeps its uploaded records; to recover records from a backup, run 'chronik-server backup restore' " +
			"with --as, and with a --point from before the replacement")
	}
	if len(r.reusingOffsets()) > 0 {
		r.adviseResets(t)
	}
	r.adviseCoordinators(t)
	if len(r.Mirrored) > 0 {
		t.Line("a mirror copies the source's remaining records of these partitions again, with the same offsets, so do not reset their groups: %s",
			strings.Join(r.Mirrored, " "))
	}
	if len(r.Stopped) > 0 {
		t.Line("the mirror of these partitions has stopped, and does not copy them again, so keep the old disk: %s",
			strings.Join(r.Stopped, " "))
	}
	if len(r.LastCopies) > 0 {
		t.Line("no available replica has all records of these partitions, so they stay offline: %s", strings.Join(r.LastCopies, " "))
		t.Line("add the old disk to log.dirs, bring back another complete replica, or abandon the records: with --accept-loss if a partition has one replica, " +
			"and otherwise with the commands that 'chronik-server cluster status' prints")
	}
	if found := strings.Join(r.Found, " "); found != "" && r.acceptLoss {
		t.Line("these partitions continue with logs in other directories, which may lack records or contain deleted ones: %s", found)
	} else if found != "" {
		t.Line("these partitions have logs in other directories, which the node can verify only with the old disk in log.dirs: %s", found)
	}
	if len(r.Unverified) > 0 {
		t.Line("%s", r.unverifiedRisk())
	}
	if r.MissingBytes > 0 {
		t.Line("%s", r.spaceRisk())
	}
	if r.closed != "" {
		t.Line("the directory stays %s, so replicas avoid it until you run 'chronik-server node uncordon %d --dir %s'", r.closed, r.Node, text.ShellWord(r.Path))
	}
	if r.DryRun {
		t.Line("dry run: nothing was changed")
	}
}
