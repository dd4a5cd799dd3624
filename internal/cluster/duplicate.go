package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/rpc"
)

// A process exits when it learns that its node is running elsewhere, on another copy of the data directory. It
// first marks its directory. Otherwise a supervisor would keep restarting it until the other process happens to
// be down, and it would then replace that process with an outdated log and outdated votes.

// duplicateName is the file, beside the metadata log, that marks a data directory as a duplicate. It holds the
// address of the other process.
const duplicateName = "duplicate"

// checkDuplicate stops this node if err, the error of an RPC, reports that another process runs on a copy of
// this data directory. If this broker is already registered, it stops only if the other process has a higher
// broker epoch, because the rejecting node may not have seen this broker's registration yet.
func (c *Cluster) checkDuplicate(err error) {
	address, epoch, ok := rpc.AsDuplicate(err)
	if own := c.lifecycle.epoch.Load(); ok && (own == 0 || own < epoch) {
		c.fail(c.markDuplicate(address))
	}
}

// markDuplicate marks the data directory as a duplicate of the process at address, and returns the error with
// which the node exits.
func (c *Cluster) markDuplicate(address string) error {
	if err := vfs.ReplaceFileDurable(c.opts.FS, filepath.Join(c.opts.Path, duplicateName), []byte(address+"\n")); err != nil {
		c.log.Error("cannot mark the data directory as a duplicate", "error", err)
	}
	return c.errDuplicate(address)
}

// checkMark returns a fatal error if an earlier process has marked the data directory as a duplicate, or if the
// marker file cannot be read.
func (c *Cluster) checkMark() error {
	address, err := vfs.ReadFile(c.opts.FS, filepath.Join(c.opts.Path, duplicateName))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return &FatalError{ReasonStorage, fmt.Errorf("open the metadata log: %w", err)}
	}
	return c.errDuplicate(strings.TrimSpace(string(address)))
}

func (c *Cluster) errDuplicate(address string) error {
	return fatalf(ReasonUnwanted, "this data directory is a duplicate: node %d of cluster %s was found running at %s on another copy of it. "+
		"To run this copy as a separate cluster, use 'chronik-server fork-cluster'. To add a node, start it on an empty data directory "+
		"with a new --node-id and --join. To replace the other process, stop it permanently and delete %s",
		c.opts.NodeID, c.ClusterID(), address, filepath.Join(c.opts.Path, duplicateName))
}
