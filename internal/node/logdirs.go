package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/cluster"
	decisions "github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/logdirs"
	"github.com/chronik-stream/chronik/internal/logdirs/moves"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// claimDirectories locks the metadata directory, and checks that the other directories belong to it.
func (n *Node) claimDirectories() (err error) {
	path, secondaries := n.layout.Metadata, n.layout.Secondaries()
	if err := cmp.Or(n.checkOverriddenMetadata(), n.checkUnreadableMetadata(), n.checkReplacedPath()); err != nil {
		return mistake{err}
	}
	if n.layout.Found[path] == nil && len(secondaries) > 0 && !n.cfg.ReplaceDisk && !n.cfg.ReplaceDiskAuto {
		if _, err := datadir.LoadMeta(n.env.FS, path); err != nil { // an import may have written it since
			return mistake{fmt.Errorf("%s has logs of this node, but its metadata directory is missing or corrupt (%w); mount or repair "+
				"that disk. If it is permanently lost and the cluster has other nodes, start the node with an empty directory there and "+
				"--replace-disk; otherwise restore a backup", secondaries[0], err)}
		}
	}
	n.dir, err = claimDirectory(n.env.FS, path, n.cfg)
	if err != nil {
		return err
	}
	for _, path := range secondaries {
		if err := n.ownsDirectory(path, n.layout.Found[path]); err != nil {
			return unusableDirectory(path, err, "mount the right disk, or remove the path from log.dirs")
		}
	}
	return nil
}

// unusableDirectory returns the error for a secondary directory that does not belong to the node. After a recovery from quorum
// loss, the usual advice would lead back to the old disks.
func unusableDirectory(path string, cause error, advice string) error {
	if errors.Is(cause, logdirs.ErrBeforeRecovery) {
		advice = "move away the files of all directories that the node last used before the recovery, or mount the disks that have replaced them"
	}
	return mistake{fmt.Errorf("cannot use the data directory %s: %w; %s", path, cause, advice)}
}

// checkOverriddenMetadata keeps an intact metadata directory from counting as lost. If log.dirs is set outside a properties
// file, that file's metadata.log.dir names only Kafka's directory.
func (n *Node) checkOverriddenMetadata() error {
	other := n.cfg.MetadataLogDir
	if n.layout.Found[n.layout.Metadata] != nil || other == "" {
		return nil
	}
	for _, path := range n.layout.Secondaries() {
		if meta, err := datadir.LoadMeta(n.env.FS, other); err == nil && meta.DirectoryID == n.layout.Found[path].Owner {
			return fmt.Errorf("%s is the metadata directory of %s, but is not configured as such; set metadata.log.dir=%[1]s "+
				"in the same place as log.dirs", other, path)
		}
	}
	return nil
}

// checkUnreadableMetadata keeps the node from creating an identity while an unreadable directory may have one. A single node would
// serve an empty cluster.
func (n *Node) checkUnreadableMetadata() error {
	y := n.layout
	alone := n.cfg.Listed() && len(n.cfg.Peers) == 0 // with replace.disk.auto, it may bootstrap a cluster
	replaces := (n.cfg.ReplaceDisk || n.cfg.ReplaceDiskAuto && !alone) && len(n.cfg.Peers)+len(n.cfg.Join) > 0
	if y.Found[y.Metadata] != nil || y.Unreadable[y.Metadata] != nil || replaces { // the claim reports an error of y.Metadata
		return nil
	}
	for _, path := range n.cfg.LogDirs {
		if err := y.Unreadable[path]; err != nil {
			return fmt.Errorf("cannot find the node's metadata: %s has none, and %s is unreadable (%w); repair or mount the disk that has "+
				"it. If the node is new, remove %[2]s from log.dirs. If the metadata is permanently lost and the cluster has other nodes, "+
				"start the node with --replace-disk", y.Metadata, path, err)
		}
	}
	return nil
}

// checkReplacedPath keeps the replacement of a metadata disk off the mount point of another disk. The lost directory need not have
// been the first of log.dirs, and the metadata cannot be moved later.
func (n *Node) checkReplacedPath() error {
	y := n.layout
	empty := func(path string) bool { return y.Found[path] == nil && y.Unreadable[path] == nil }
	guessed := n.cfg.ReplaceDisk && !n.cfg.GivenDirectly("metadata.log.dir") && len(y.Secondaries()) > 0
	if !guessed || !empty(y.Metadata) {
		return nil
	}
	for _, path := range n.cfg.LogDirs {
		if empty(path) && logdirs.MountedBelow(n.env.FS, path, y.Metadata) {
			return fmt.Errorf("cannot choose the new metadata directory: %s and %s are both empty, and %[1]s has no dedicated file system, so "+
				"its disk may not be mounted; mount that disk, or set metadata.log.dir to one of these paths", y.Metadata, path)
		}
	}
	return nil
}

// ownsDirectory returns an error unless a secondary directory belongs to this node. After the loss of the metadata
// directory, the cluster is unknown until the node has joined it; saveIdentity checks it then.
func (n *Node) ownsDirectory(path string, meta *datadir.Meta) error {
	own := n.dir.identity()
	switch {
	case !meta.Secondary():
		return fmt.Errorf("it is the metadata directory of node %d", meta.NodeID)
	case meta.NodeID != n.cfg.NodeID:
		return fmt.Errorf("it belongs to node %d, but this is node %d", meta.NodeID, n.cfg.NodeID)
	case own.ClusterID == "":
		return nil
	}
	return n.sameCluster(path, meta, own)
}

// sameCluster returns an error if a secondary directory has the logs of another cluster. Equal IDs do not rule that out: a
// copy of a node keeps its directory IDs, and cluster.id can give a new cluster the ID of a lost one.
func (n *Node) sameCluster(path string, meta *datadir.Meta, own cluster.Identity) error {
	sameVoter := func(a datadir.InitialVoter, b metadata.InitialVoter) bool {
		return a.NodeID == b.Node && a.DirectoryID == b.Directory
	}
	switch generation := cmp.Compare(max(meta.Generation, 1), max(own.Generation, 1)); {
	case meta.ClusterID == "":
	case meta.ClusterID != own.ClusterID && !slices.Contains(own.ForkedFrom, meta.ClusterID):
		return fmt.Errorf("it belongs to cluster %s, but this is cluster %s", meta.ClusterID, own.ClusterID)
	case len(meta.InitialVoters) > 0 && !slices.EqualFunc(meta.InitialVoters, own.InitialVoters, sameVoter):
		return fmt.Errorf("it belongs to an earlier cluster with the same ID %s, whose metadata this cluster does not have", meta.ClusterID)
	case generation > 0:
		return errors.New("it was used after a recovery from quorum loss, in which this node's metadata directory had no part")
	case generation < 0 && meta.Owner != n.dir.id: // a recovered cluster may have reused the leader epochs of its logs
		return logdirs.ErrBeforeRecovery
	case meta.ClusterID != own.ClusterID:
		return datadir.CheckForked(n.env.FS, n.dir.path, path, meta)
	}
	return nil
}

// saveIdentity keeps a new metadata directory from taking the node's logs into another cluster, which would delete
// them.
func (n *Node) saveIdentity(id cluster.Identity) error {
	for _, path := range n.layout.Secondaries() {
		if meta := n.layout.Found[path]; meta.Owner != n.dir.id {
			if err := n.sameCluster(path, meta, id); err != nil {
				return unusableDirectory(path, err, "mount the node's metadata directory, or empty this one")
			}
		}
	}
	return n.dir.saveIdentity(id)
}

// keptDirectories returns the IDs of the secondary directories that were found at startup.
func (n *Node) keptDirectories() (ids [][]byte) {
	for _, path := range n.layout.Secondaries() {
		ids = append(ids, n.layout.Found[path].DirectoryID[:])
	}
	return ids
}

// noteEpoch records the broker epoch in all directories.
func (n *Node) noteEpoch(epoch int64) error {
	n.dirs.NoteEpoch(epoch)
	return n.notes.registered(epoch)
}

// buildDirectories creates the manager of the data directories, and the mover.
func (n *Node) buildDirectories(options storage.DirectoryOptions) (err error) {
	n.dirs, err = logdirs.New(logdirs.Options{
		FS: n.env.unwatchedFS, Layout: n.layout, Config: n.live.Config, Storage: options, Replicas: n.replicas,
		Primary: logdirs.Primary{
			Path: n.dir.path, ID: n.dir.id, Watch: n.watch, Reserve: n.reserve, Clean: n.dir.clean, Fresh: n.dir.fresh,
			Registered: n.dir.registered.Epoch, Owns: n.ownsDirectory, InitialVoters: n.dir.initialVoters,
		},
		NoCopyRoom: func(reserve int64) error { return mirror.NoRoomError{Node: n.cfg.NodeID, Reserve: reserve} },
		Image:      n.cluster.Image, Submit: n.submit, Fail: n.storageFailed,
		Opened: func(dir *storage.Directory) { n.mover.Resume(dir) },
		Logger: n.log, Registerer: n.env.Registry,
	})
	if err != nil {
		return err
	}
	n.storage = n.dirs.Set()
	n.replicas.Open(n.storage)
	var static *bool
	if n.cfg.Given("cluster.balance.auto") {
		static = &n.cfg.AutoBalance
	}
	n.mover = moves.New(moves.Options{
		NodeID: n.cfg.NodeID, Replicas: n.replicas, Drained: n.dirs.Drained, Logger: n.loggers.Logger("storage"),
		Rate:    func() int64 { return n.live.Config().LogDirMoveRate },
		Balance: func() bool { return decisions.AutoBalance(n.cluster.Image(), static) },
		Image:   n.cluster.Image, Pin: n.pinReplicas, WasOffline: n.dirs.WasOffline,
	})
	return nil
}

// pinReplicas pins the partitions whose directories an operator has chosen.
func (n *Node) pinReplicas(ctx context.Context, replicas []storage.MoveID) error {
	b := n.cluster.Image().Broker(n.cfg.NodeID)
	if b == nil {
		return errNotRegistered
	}
	cmd := &clusterv1.AssignDirectories{BrokerId: b.ID, BrokerEpoch: b.Epoch}
	for _, id := range replicas {
		cmd.Assignments = append(cmd.Assignments, &clusterv1.AssignDirectories_Assignment{TopicId: id.TopicID[:], Partition: id.Partition, Pin: true})
	}
	_, err := n.submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_AssignDirectories{AssignDirectories: cmd}})
	return err
}

// runReplicas runs the replicas. With several directories, it waits until the new ones are formatted, because a
// restore or a reassignment may already have given the node all its replicas.
func (n *Node) runReplicas(ctx context.Context) error {
	if n.storage.Several() {
		select {
		case <-n.life.placeable:
		case <-ctx.Done():
			return nil
		}
	}
	return n.replicas.Run(ctx)
}

// assignDirectories reports to the controller that the logs of new partitions are durable in their directories. If such
// a log is missing later, the replica counts as lost.
func (n *Node) assignDirectories(ctx context.Context, created []replica.Created) error {
	_, err := n.submitAssignments(ctx, created, false)
	return err
}

// assignMoved reports the directory of a paused log, and returns the metadata index of the result.
func (n *Node) assignMoved(ctx context.Context, moved replica.Created) (uint64, error) {
	answer, err := n.submitAssignments(ctx, []replica.Created{moved}, true)
	return answer.GetIndex(), err
}

func (n *Node) submitAssignments(ctx context.Context, list []replica.Created, paused bool) (*clusterv1.Answer, error) {
	b := n.cluster.Image().Broker(n.cfg.NodeID)
	if b == nil {
		return nil, errNotRegistered
	}
	cmd := &clusterv1.AssignDirectories{BrokerId: b.ID, BrokerEpoch: b.Epoch}
	for _, c := range list {
		cmd.Assignments = append(cmd.Assignments, &clusterv1.AssignDirectories_Assignment{
			TopicId: c.TopicID[:], Partition: c.Partition, DirectoryId: c.Directory[:], Paused: paused,
		})
	}
	return n.submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_AssignDirectories{AssignDirectories: cmd}})
}
