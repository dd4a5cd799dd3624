package export

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/inode"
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
	_, n.createdDir = n.metadataAncestors()
	for _, step := range []func() error{
		func() error { return n.WithReserve(func() error { return n.begin(ctx, s) }) },
		n.guardMetadataDir,
		func() error { return n.eachDir(n.removeOwnFiles) },
		func() error { return n.convertLogs(ctx) },
		func() error { return n.eachDir(n.hideStrays) },
		func() error { return n.createRegistryLog(s.Image) },
		func() error { return n.writeSchemas(s.Image) },
		func() error { return n.eachDir(func(dir string) error { return n.writeCheckpoints(dir, s.Image) }) },
		func() error { return n.writeMetadataLog(s) },
		n.commit,
	} {
		if err := step(); err != nil {
			return fmt.Errorf("the export of %s is incomplete: %w; fix the cause, and repeat the command", n.dirs.Data, err)
		}
	}
	return nil
}

// WithReserve runs an idempotent write. If the disk is full, it releases the node's reserves and repeats the write.
// Chronik restores them if it starts again.
func (n *Node) WithReserve(write func() error) error {
	err := write()
	if !vfs.OutOfSpace(err) {
		return err
	}
	for _, dir := range n.dirs.Chronik() { // the snapshot file can be on any of the disks
		datadir.OpenReserve(n.fs, dir, slog.New(slog.DiscardHandler)).Release()
	}
	return write()
}

func (n *Node) begin(ctx context.Context, s *Snapshot) error {
	n.Checksum = n.checksum()
	manifest, err := json.Marshal(n)
	if err != nil {
		return err
	}
	if err := vfs.MkdirAllDurable(n.fs, n.dirs.Metadata); err != nil {
		return err
	}
	if err := kafkadata.Finish(ctx, n.fs, n.dirs); err != nil {
		return err
	}
	// The metadata log is removed next, and the operator's file may be in a container or in /tmp, which a crash discards.
	if err := s.Save(n.fs, n.SnapshotCopy()); err != nil {
		return err
	}
	if err := vfs.ReplaceFileDurable(n.fs, n.path(manifestName), manifest); err != nil {
		return err
	}
	return datadir.MarkExporting(n.fs, n.dirs.Data)
}

// guardMetadataDir keeps Kafka from starting on a separate metadata directory. With several log directories, it would
// treat the unconverted ones as offline.
func (n *Node) guardMetadataDir() error {
	if !n.dirs.Separate() || len(n.Others) == 0 {
		return nil
	}
	if err := n.fs.RemoveAll(filepath.Join(n.dirs.Metadata, metaName)); err != nil {
		return err
	}
	return n.fs.SyncDir(n.dirs.Metadata)
}

func (n *Node) eachDir(do func(dir string) error) error {
	for _, dir := range n.dirs.Chronik() {
		if err := do(dir); err != nil {
			return err
		}
	}
	return nil
}

// isObsolete reports whether the conversion removes an entry of a data directory.
func isObsolete(name string) bool {
	return ownFile.MatchString(name) || storage.IsMove(name) || name == metadataTopic+"-0" || name == datadir.OriginalName
}

// removeOwnFiles also frees the reserve, so that the other steps fit on a full disk.
func (n *Node) removeOwnFiles(dir string) error {
	entries, err := n.fs.ReadDir(dir)
	for _, e := range entries {
		if isObsolete(e.Name) {
			err = cmp.Or(err, n.fs.RemoveAll(filepath.Join(dir, e.Name)))
		}
	}
	return err
}

func (n *Node) convertLogs(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(concurrentLogs)
	var rewriting sync.Mutex // checkSpace leaves room for the copy of one segment
	convert := func(l storage.ClosedLog) error {
		if n.isStale(l.ID) {
			return n.setAside(l.ID)
		}
		err := ctx.Err()
		if err == nil && l.ID.Topic == metadata.ShareGroupStateTopic {
			rewriting.Lock()
			err = resetStateEpochs(n.fs, n.logPath(l.ID))
			rewriting.Unlock()
		}
		if err != nil {
			return err
		}
		return l.Export(n.fs, n.home(l.ID))
	}
	var writers sync.RWMutex
	for _, l := range n.Logs {
		g.Go(func() error { return n.retryIfFull(&writers, func() error { return convert(l) }) })
	}
	return g.Wait()
}

// retryIfFull runs an idempotent write. If the disk seems full, it commits the file systems, and repeats the write while the
// other writers wait. Btrfs holds the blocks of replaced metadata until a commit, and reserves the worst case for each writer.
func (n *Node) retryIfFull(writers *sync.RWMutex, write func() error) error {
	writers.RLock()
	err := write()
	writers.RUnlock()
	if !vfs.OutOfSpace(err) {
		return err
	}
	writers.Lock()
	defer writers.Unlock()
	if _, ok := n.fs.(vfs.OS); ok {
		syncErr := n.eachDir(inode.SyncFileSystem)
		if syncErr != nil {
			return fmt.Errorf("%w; %w", err, syncErr)
		}
	}
	return write()
}

// hideStrays moves the files of each stray log into a subdirectory. They are neither checked nor converted, but Kafka opens
// a stray log like any other, and does not start if that fails.
func (n *Node) hideStrays(dir string) error {
	entries, err := n.fs.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir && strayLog.MatchString(e.Name) {
			err = cmp.Or(err, n.hideStray(filepath.Join(dir, e.Name)))
		}
	}
	return err
}

// emptySegment has the files that stay in a stray log. Without a segment, Kafka creates one, and may preallocate it. It does
// not trim that file at shutdown, and then fails to start.
var emptySegment = []string{"00000000000000000000.index", "00000000000000000000.log"}

func (n *Node) hideStray(dir string) error {
	hidden := filepath.Join(dir, "files")
	if err := vfs.MkdirAllDurable(n.fs, hidden); err != nil {
		return err
	}
	entries, err := n.fs.ReadDir(dir)
	for _, e := range entries {
		isPlaceholder := e.Size == 0 && slices.Contains(emptySegment, e.Name) // it must not replace the file that an earlier run has moved
		if !e.IsDir && !isPlaceholder {
			err = cmp.Or(err, n.fs.Rename(filepath.Join(dir, e.Name), filepath.Join(hidden, e.Name)))
		}
	}
	if err := cmp.Or(err, n.fs.SyncDir(hidden), n.fs.SyncDir(dir)); err != nil {
		return err
	}
	for _, name := range emptySegment {
		err = cmp.Or(err, vfs.ReplaceFileDurable(n.fs, filepath.Join(dir, name), nil))
	}
	return err
}

// writeCheckpoints omits the logs that Kafka will set aside, because it would apply their offsets to later logs with the
// same names.
//
// All clean points are 0. The clean part of a log may have an oversized batch that compaction has skipped, and Kafka
// would purge the later tombstones without the values in that batch.
func (n *Node) writeCheckpoints(dir string, image *kraft.Image) error {
	logs := slices.DeleteFunc(n.logsIn(dir), func(l storage.ClosedLog) bool {
		return n.isStale(l.ID) || !slices.Contains(image.Topics[l.ID.TopicID].Partitions[l.ID.Partition].Replicas, n.ID)
	})
	// A clean point would make a later import tolerate gaps in a log that was never compacted.
	cleaned := slices.DeleteFunc(slices.Clone(logs), func(l storage.ClosedLog) bool { return l.CleanPoint <= l.Start })
	write := func(name string, logs []storage.ClosedLog, offset func(storage.ClosedLog) int64) error {
		p := fmt.Appendf(nil, "0\n%d\n", len(logs))
		for _, l := range logs {
			p = fmt.Appendf(p, "%s %d %d\n", l.ID.Topic, l.ID.Partition, offset(l))
		}
		return vfs.ReplaceFile(n.fs, filepath.Join(dir, name+"-offset-checkpoint"), p)
	}
	return cmp.Or(
		write("log-start", logs, func(l storage.ClosedLog) int64 { return l.Start }),
		write("recovery-point", logs, func(l storage.ClosedLog) int64 { return l.End }),
		write("replication", logs, func(l storage.ClosedLog) int64 { return l.HighWatermark }),
		write("cleaner", cleaned, func(storage.ClosedLog) int64 { return 0 }),
		vfs.ReplaceFileDurable(n.fs, filepath.Join(dir, cleanShutdownName), n.cleanShutdown()),
	)
}

// cleanShutdown returns the content of Kafka's marker of a clean shutdown.
func (n *Node) cleanShutdown() []byte {
	return fmt.Appendf(nil, `{"version":0,"brokerEpoch":%d}`, n.BrokerEpoch)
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

// commit writes Kafka's identities. The metadata directory gets the directory ID, by which a dynamic quorum knows the
// voter. Kafka generates an ID for a separate data directory. The last write admits Kafka, which needs its metadata
// directory and one log directory.
func (n *Node) commit() error {
	identity := fmt.Sprintf("version=1\nnode.id=%d\ncluster.id=%s\n", n.ID, escapeProperty(n.Position.ClusterID))
	dirs, ids := slices.Clone(n.dirs.Others), map[string]kraft.UUID{n.dirs.Metadata: n.Directory}
	for i, other := range n.Others {
		ids[dirs[i]] = other.ID
	}
	switch {
	case !n.dirs.Separate():
		dirs = append(dirs, n.dirs.Data)
	case len(n.Others) == 0:
		dirs = append(dirs, n.dirs.Metadata, n.dirs.Data)
	default:
		dirs = append(dirs, n.dirs.Data, n.dirs.Metadata)
	}
	for _, dir := range dirs {
		content := []byte(identity)
		if id, ok := ids[dir]; ok {
			content = fmt.Appendf(content, "directory.id=%s\n", id)
		}
		if err := vfs.ReplaceFileDurable(n.fs, filepath.Join(dir, metaName), content); err != nil {
			return err
		}
	}
	return nil
}
