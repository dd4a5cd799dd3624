package node

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"

	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// dataDirectory is this node's locked metadata directory, with the identity that is stored in it.
type dataDirectory struct {
	fs   vfs.FS
	path string
	lock io.Closer
	id   [16]byte     // the directory's own
	meta datadir.Meta // the content of meta.properties; guarded by saving when the node runs

	saving chan struct{} // a mutex, locked by sending; see registrationNotes

	fresh         bool                 // it belonged to no cluster at the start
	clean         bool                 // the last stop was clean
	previousEpoch int64                // the broker epoch of that stop, -1 without one
	registered    datadir.Registration // at the start
	bootID        string
	fromKafka     bool // the directory was imported, and this node has never registered since
	kafkaClean    bool // Kafka shut down cleanly, and this node has never registered since the import
}

// mistake is an error in how the node is called, which a restart does not mend.
type mistake struct{ error }

// Mistake marks the error for the exit status.
func (mistake) Mistake() bool { return true }

// unwritableHint returns the remedy for a data directory that cannot be written. In a container, the usual cause is a
// volume of another user.
func unwritableHint(err error, c *config.Config) string {
	hint := "specify a writable --data-dir"
	if errors.Is(err, syscall.EIO) { // with another path, the node would start without its data
		hint = "check the system log for disk errors, and repair or replace the disk"
	}
	if len(c.LogDirs) > 1 || !datadir.SamePath(c.MetadataDir, c.DataDir) { // that flag would hide the other directories
		hint = "repair its disk; if the node is new or has lost its metadata, set metadata.log.dir to a writable directory"
	}
	if uid := os.Getuid(); uid >= 0 && errors.Is(err, os.ErrPermission) {
		return fmt.Sprintf("this process runs as user %d: change the owner of the directory or volume (chown -R %[1]d), run as its owner, or %s", uid, hint)
	}
	if errors.Is(err, syscall.EROFS) {
		return "under systemd, create the directory and add it to ReadWritePaths= with 'systemctl edit chronik'; otherwise " + hint
	}
	return hint
}

// claimDirectory locks the data directory and checks that it belongs to this node. A new directory gets its
// directory id.
func claimDirectory(fs vfs.FS, path string, c *config.Config) (d *dataDirectory, err error) {
	nodeID := c.NodeID
	if err := datadir.CheckNotKafka(fs, path); err != nil {
		return nil, mistake{err}
	}
	if err := fs.MkdirAll(path); err != nil {
		if _, cause := fs.Stat(path); cause != nil && errors.Is(err, os.ErrExist) {
			err = cause // a name exists but cannot be examined, like the mount point of a failed XFS
		}
		return nil, fmt.Errorf("cannot create the data directory %s: %w; %s", path, err, unwritableHint(err, c))
	}
	lock, err := datadir.Lock(fs, path)
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("cannot use the data directory %s: %w; %s", path, err, unwritableHint(err, c))
	}
	defer func() {
		if err != nil {
			lock.Close()
		}
	}()
	d = &dataDirectory{fs: fs, path: path, lock: lock, saving: make(chan struct{}, 1), previousEpoch: -1, bootID: datadir.BootID(fs)}
	meta, err := datadir.LoadMeta(fs, path)
	switch {
	case errors.Is(err, datadir.ErrNoMeta):
		d.meta, d.fresh = datadir.Meta{NodeID: nodeID}, true
		rand.Read(d.meta.DirectoryID[:])
		err := vfs.MkdirAllDurable(fs, path)
		if err == nil {
			err = datadir.SaveMeta(fs, path, &d.meta)
		}
		d.id = d.meta.DirectoryID
		if err != nil {
			return nil, fmt.Errorf("cannot write to the data directory %s: %w; %s", path, err, unwritableHint(err, c))
		}
		return d, nil
	case err != nil:
		return nil, err
	}
	d.meta, d.id, d.fresh = *meta, meta.DirectoryID, meta.ClusterID == ""
	if d.meta.NodeID != nodeID {
		return nil, mistake{fmt.Errorf("the data directory %s belongs to node %d, but this is node %d; use this node's --data-dir, or --node-id %d",
			path, d.meta.NodeID, nodeID, d.meta.NodeID)}
	}
	if d.meta.Secondary() {
		return nil, mistake{fmt.Errorf("the data directory %s has only partition logs of this node; list it in log.dirs, together with the "+
			"node's metadata directory. If that disk is permanently lost, list an empty directory in its place", path)}
	}
	if d.registered, err = datadir.LoadRegistration(fs, path); err != nil {
		return nil, err
	}
	d.previousEpoch, d.clean, err = datadir.LoadCleanShutdown(fs, path)
	if d.previousEpoch < 0 && d.registered.Stopped > 0 {
		d.previousEpoch = d.registered.Stopped // no start has changed the directory since that clean shutdown
	}
	return d, err
}

// kept reports whether the logs are as the broker left them: it has shut down cleanly under the registration that
// the directory records. The controller checks that this registration is the latest, and removes a broker with
// an older directory from all ISRs.
func (d *dataDirectory) kept() bool {
	return d.kafkaClean || d.previousEpoch > 0 && d.previousEpoch == d.registered.Epoch
}

// removeCleanMarker removes the clean-shutdown marker. It must be called before anything else is written, so that the
// next start recognizes a crash. That the stop was clean is noted elsewhere before, until this process registers.
func (n *Node) removeCleanMarker() error {
	if n.dir.clean && n.dir.registered.Stopped != n.dir.previousEpoch {
		if err := n.notes.stopped(n.dir.previousEpoch); err != nil {
			return err
		}
	}
	return datadir.RemoveCleanShutdown(n.dir.fs, n.dir.path)
}

// checkCluster refuses to run a single node on the directory of a member of a cluster. Where the other members are, a node that has founded or joined a cluster
// knows better than --peers.
func (d *dataDirectory) checkCluster(node int32, mode config.Mode) error {
	var others []string
	for _, f := range d.meta.InitialVoters {
		if f.NodeID != node {
			others = append(others, strconv.Itoa(int(f.NodeID)))
		}
	}
	if mode == config.RaftCluster || len(others) == 0 {
		return nil
	}
	return mistake{fmt.Errorf("the data directory %s belongs to a member of cluster %s, which node %d bootstrapped with %s; "+
		"start it with 'chronik-server raft-cluster', or use another --data-dir to run a single node", d.path, d.meta.ClusterID, node, strings.Join(others, ", "))}
}

// identity returns the cluster that the directory belongs to.
func (d *dataDirectory) identity() cluster.Identity {
	d.saving <- struct{}{}
	defer func() { <-d.saving }()
	id := cluster.Identity{ClusterID: d.meta.ClusterID, Joined: d.meta.Joined, Generation: d.meta.Generation, ForkedFrom: d.meta.ForkedFrom}
	for _, f := range d.meta.InitialVoters {
		id.InitialVoters = append(id.InitialVoters, metadata.InitialVoter{Node: f.NodeID, Directory: f.DirectoryID})
	}
	return id
}

func (d *dataDirectory) initialVoters() []datadir.InitialVoter {
	d.saving <- struct{}{}
	defer func() { <-d.saving }()
	return d.meta.InitialVoters
}

// saveIdentity makes the membership of a cluster durable. It is called while the
// cluster is formed, by one goroutine.
func (d *dataDirectory) saveIdentity(id cluster.Identity) error {
	d.saving <- struct{}{}
	defer func() { <-d.saving }()
	meta := d.meta
	meta.ClusterID, meta.Joined, meta.Generation, meta.ForkedFrom = id.ClusterID, id.Joined, id.Generation, id.ForkedFrom
	meta.InitialVoters = nil
	for _, f := range id.InitialVoters {
		meta.InitialVoters = append(meta.InitialVoters, datadir.InitialVoter{NodeID: f.Node, DirectoryID: f.Directory})
	}
	if err := datadir.SaveMeta(d.fs, d.path, &meta); err != nil {
		return err
	}
	d.meta = meta
	return nil
}

// guard durably prevents Apache Kafka from starting on the directory.
func (d *dataDirectory) guard() error {
	d.saving <- struct{}{}
	defer func() { <-d.saving }()
	if d.meta.Guarded {
		return nil
	}
	meta := d.meta
	meta.Guarded = true
	err := datadir.SaveMeta(d.fs, d.path, &meta)
	d.meta.Guarded = err == nil
	return err
}

func newID() (id [16]byte) {
	rand.Read(id[:])
	return id
}
