package export

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/storage"
)

// Verify reads all records of the node. Kafka trusts batch headers and indexes, so it would silently skip or
// renumber the records near a corrupt one. Verify needs Chronik's checkpoints, which the conversion removes.
func (n *Node) Verify(ctx context.Context) (kafkadata.Findings, error) {
	layouts := map[string]*storage.Layouts{}
	for _, dir := range n.dirs.Chronik() {
		layouts[dir] = storage.ReadLayouts(n.fs, dir)
	}
	defects := make([]error, len(n.Logs))
	var g errgroup.Group
	g.SetLimit(concurrentLogs)
	for i, l := range n.Logs {
		g.Go(func() error {
			defects[i] = layouts[n.home(l.ID)].VerifyClosed(ctx, l)
			return ctx.Err()
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	var r report
	for i, l := range n.Logs {
		switch subject, err := "log "+l.ID.String(), defects[i]; {
		case errors.Is(err, storage.ErrMisleadingIndex):
			r.block(subject, err.Error(), "delete the .index and .timeindex files of those segments; the export rebuilds them")
		case err != nil:
			r.block(subject, err.Error(), fmt.Sprintf("if the log passes on another node of its ISR, move its directory out of %s, %s; "+
				"otherwise see 'Handle lost records' in docs/operations/corruption.md", n.home(l.ID), restartRemedy))
		}
	}
	return r.findings(), nil
}
