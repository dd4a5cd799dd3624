package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// namedNodesName is the file, beside the metadata log, that lists the nodes that have presented a TLS
// certificate with their node URI. Those nodes must present that URI from then on (rpc.Book.RequireURI).
const namedNodesName = "named-nodes"

// loadNamedNodes restores the list of nodes that have presented certificates with their URIs. A start without
// mandatory TLS clears the list, which is how a cluster switches to certificates without URIs.
func (c *Cluster) loadNamedNodes() {
	var nodes []int32
	switch err := c.loadStateFile(namedNodesName, &nodes); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		c.log.Warn("cannot read which nodes have presented their URIs; learning it again", "file", namedNodesName, "error", err)
	case c.opts.Security != nil && !c.opts.Security.Optional:
		for _, id := range nodes {
			c.book.RequireURI(id)
		}
	case len(nodes) > 0:
		c.saveStateFile(namedNodesName, []int32{})
	}
}

// keepStateFiles rewrites the files locationName and namedNodesName whenever their content changes, until ctx
// is done.
func (c *Cluster) keepStateFiles(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.relocated:
			c.saveStateFile(locationName, c.location.Load())
		case <-c.book.NamedChanged():
			c.saveStateFile(namedNodesName, c.book.Named())
		}
	}
}

// loadStateFile reads a JSON file beside the metadata log.
func (c *Cluster) loadStateFile(name string, v any) error {
	text, err := vfs.ReadFile(c.opts.FS, filepath.Join(c.opts.Path, name))
	if err != nil {
		return err
	}
	return json.Unmarshal(text, v)
}

// saveStateFile writes a JSON file beside the metadata log. A failure is only logged: a node with a full disk has to
// start, so that topics can be deleted.
func (c *Cluster) saveStateFile(name string, v any) {
	path := filepath.Join(c.opts.Path, name)
	text, err := json.Marshal(v)
	writeErr := vfs.ReplaceFileDurable(c.opts.FS, path, append(text, '\n'))
	if err = errors.Join(err, writeErr); err != nil {
		c.log.Warn("cannot write file", "path", path, "error", err)
	}
}
