package export

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// concurrentLogs lets the syncs of several logs overlap.
const concurrentLogs = 8

// Convert checks the node, and then rewrites its directories for Kafka. If it fails after the check, it can be
// repeated. Until it has succeeded, no broker starts on files that it has changed.
func (n *Node) Convert(ctx context.Context, s *Snapshot) error {
	findings, err := n.Check(s)
	if err := cmp.Or(err, Blocked(findings)); err != nil {
		return err
	}
	n.Position = s.Source // a repetition must not install an older snapshot
	for _, step := range []func() error{
		func() error { return n.WithReserve(n.begin) },
		n.removeOwnFiles,
		func() error { return n.convertLogs(ctx) },
		func() error { return n.writeSchemas(s.Image) },
		n.writeCheckpoints,
		func() error { return n.writeMetadataLog(s) },
		n.commit,
	} {
		if err := step(); err != nil {
			return fmt.Errorf("the export of %s is incomplete: %w; fix the cause, and repeat the command", n.dirs.Data, err)
		}
	}
	return nil
}

// WithReserve runs an idempotent write. If the disk is full, it releases the node's reserve and repeats the write.
// Chronik restores the reserve if it starts again.
func (n *Node) WithReserve(write func() error) error {
	err := write()
	if !vfs.OutOfSpace(err) {
		return err
	}
	datadir.OpenReserve(n.fs, n.dirs.Data, slog.New(slog.DiscardHandler)).Release()
	return write()
}

func (n *Node) begin() error {
	n.Checksum = n.checksum()
	manifest, err := json.Marshal(n)
	if err != nil {
		return err
	}
	if err := vfs.MkdirAllDurable(n.fs, n.dirs.Metadata); err != nil {
		return err
	}
	if err := kafkadata.Finish(n.fs, n.dirs); err != nil {
		return err
	}
	if err := vfs.ReplaceFileDurable(n.fs, n.path(manifestName), manifest); err != nil {
		return err
	}
	return datadir.MarkExporting(n.fs, n.dirs.Data)
}

// removeOwnFiles also frees the reserve, so that the other steps fit on a full disk.
func (n *Node) removeOwnFiles() error {
	entries, err := n.fs.ReadDir(n.dirs.Data)
	for _, e := range entries {
		if ownFile.MatchString(e.Name) || e.Name == metadataTopic+"-0" {
			err = cmp.Or(err, n.fs.RemoveAll(n.path(e.Name)))
		}
	}
	return err
}

func (n *Node) convertLogs(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(concurrentLogs)
	for _, l := range n.Logs {
		g.Go(func() error {
			err := ctx.Err()
			if err == nil && l.ID.Topic == metadata.ShareGroupStateTopic {
				err = resetStateEpochs(n.fs, n.path(l.ID.String()))
			}
			if err != nil {
				return err
			}
			return l.Export(n.fs, n.dirs.Data)
		})
	}
	return g.Wait()
}

func (n *Node) writeCheckpoints() error {
	write := func(name string, offset func(storage.ClosedLog) int64) error {
		p := fmt.Appendf(nil, "0\n%d\n", len(n.Logs))
		for _, l := range n.Logs {
			p = fmt.Appendf(p, "%s %d %d\n", l.ID.Topic, l.ID.Partition, offset(l))
		}
		return vfs.ReplaceFile(n.fs, n.path(name+"-offset-checkpoint"), p)
	}
	return cmp.Or(
		write("log-start", func(l storage.ClosedLog) int64 { return l.Start }),
		write("recovery-point", func(l storage.ClosedLog) int64 { return l.End }),
		write("replication", func(l storage.ClosedLog) int64 { return l.HighWatermark }),
		write("cleaner", func(l storage.ClosedLog) int64 { return l.CleanPoint }),
		vfs.ReplaceFileDurable(n.fs, n.path(".kafka_cleanshutdown"), fmt.Appendf(nil, `{"version":0,"brokerEpoch":%d}`, n.BrokerEpoch)),
	)
}

func (n *Node) writeMetadataLog(s *Snapshot) error {
	if err := n.fs.RemoveAll(n.metadataLog()); err != nil {
		return err
	}
	if err := vfs.MkdirAllDurable(n.fs, n.metadataLog()); err != nil {
		return err
	}
	return s.install(n.fs, n.metadataLog())
}

// commit writes Kafka's identity, to the data directory last. The metadata directory gets the directory ID, by which a
// dynamic quorum knows the voter. Kafka generates an ID for a separate data directory.
func (n *Node) commit() error {
	identity := fmt.Sprintf("version=1\nnode.id=%d\ncluster.id=%s\n", n.ID, n.Position.ClusterID)
	err := vfs.ReplaceFileDurable(n.fs, filepath.Join(n.dirs.Metadata, metaName), fmt.Appendf(nil, "%sdirectory.id=%s\n", identity, n.Directory))
	if err != nil || !n.dirs.Separate() {
		return err
	}
	return vfs.ReplaceFileDurable(n.fs, n.path(metaName), []byte(identity))
}
