package kafkadata

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// Options identify the node to import.
type Options struct {
	Dirs
	NodeID    int32
	ClusterID string // empty accepts any
	Defaults  Defaults
	Depth     Depth
	Logger    *slog.Logger // may be nil
	// CleanupPolicy is the static log.cleanup.policy. Empty stands for delete.
	CleanupPolicy string
	// ClusterIDPlace is where the operator has set ClusterID, such as a variable.
	ClusterIDPlace string
}

// Depth is how much a check reads of the flushed segments.
type Depth int

// Each depth includes the previous one.
const (
	// Quick is for a starting node, whose cluster is down. It reads both ends of each segment, and the batch headers of
	// the logs that show a sign of transactions.
	Quick Depth = iota
	// Thorough reads the batch headers of all logs if the cluster has ever had a transactional producer. A log loses its
	// signs of transactions when their producers expire.
	Thorough
	// Full reads every batch, and verifies its CRC.
	Full
)

// Plan is the result of a check.
type Plan struct {
	Origin
	Metadata *kraft.Log // nil if a blocking finding concerns the metadata log or the state
	Findings Findings
	// StateBytes is the memory for committed offsets, transactional IDs and share state, by internal topic. It covers the
	// partitions that prefer this node as their leader. CheckCoordinators sets it.
	StateBytes map[string]int64

	fs         vfs.FS
	options    Options
	phase      datadir.Phase // of an interrupted import
	identities [][]byte      // see journal
	others     []otherDir    // of an interrupted import
	dirs       []*dirPlan    // in the order of Dirs.Chronik
	logs       []*logPlan

	hadZooKeeper bool // the broker runs in ZooKeeper mode, or was migrated from it
}

// Check inspects directories in state Kafka or Importing. It changes nothing and takes no lock, so Kafka may be
// running. Whatever prevents an import is a blocking finding, except for I/O errors.
func Check(ctx context.Context, fsys vfs.FS, o Options) (*Plan, error) {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	p := &Plan{fs: fsys, options: o, Origin: Origin{BrokerEpoch: -1, Defaults: o.Defaults}}
	checkLogs := func() error { return p.checkLogs(ctx) }
	for _, step := range []func() error{p.checkState, p.checkIdentity, p.list, p.checkMetadata, p.checkRegistration, checkLogs, p.checkEpochs, p.checkSpace} {
		if err := p.blockIfDenied(step()); err != nil {
			return nil, fmt.Errorf("check %s: %w", o.Data, err)
		}
		if len(p.identities) != len(o.All()) { // checkState has found nothing to import, and has reported why
			break
		}
	}
	return p, nil
}

// Producers counts the producers of all logs. A running or killed Kafka may have more, because it saves them only at the end of
// a segment and at a shutdown.
func (p *Plan) Producers() (n int64) {
	for _, l := range p.logs {
		n += int64(l.producers)
	}
	return n
}

// blockIfDenied returns err, unless it is a lack of permission. One finding covers all of those, since they have one remedy.
func (p *Plan) blockIfDenied(err error) error {
	const subject = "file ownership"
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	if !slices.ContainsFunc(p.Findings, func(f Finding) bool { return f.Subject == subject }) {
		p.Findings.block(subject, err.Error(), ownerRemedy(strings.Join(p.options.All(), " ")))
	}
	return nil
}

// ProbePermissions adds a finding if Lock or the import would lack permission. The caller must not hold Lock, because
// closing a lock file releases the locks that the process has on it.
func (p *Plan) ProbePermissions() {
	for _, dir := range p.options.All() {
		_ = p.blockIfDenied(checkWritable(p.fs, filepath.Join(dir, lockName))) // checkWritable returns no other error
		_ = p.blockIfDenied(probeDirs(p.fs, dir))                              // a check may run on a read-only mount, and Check reports unreadable directories
	}
}

// probeDirs fails if the import could not write to dir or move its subdirectories. Moving a directory to another parent
// requires write permission on that directory too.
func probeDirs(fsys vfs.FS, dir string) error {
	prober, ok := fsys.(vfs.DirProber)
	if !ok {
		return nil
	}
	if err := prober.ProbeDir(dir); err != nil {
		return err
	}
	entries, err := brokerEntries(fsys, dir)
	for _, e := range entries {
		if !e.IsDir {
			continue
		}
		// A running Kafka may have deleted the log since the listing.
		if err := ignoreMissing(prober.ProbeDir(filepath.Join(dir, e.Name))); err != nil {
			return err
		}
	}
	return err
}

// checkState finds Kafka's meta.properties, which an interrupted import has moved to its journal.
func (p *Plan) checkState() error {
	o := &p.options
	switch state, err := Detect(p.fs, o.Dirs); {
	case err != nil:
		return err
	case state == Importing:
		return p.resume()
	case state == Imported:
		p.Findings.block(o.Data, "the directory is already imported", "start the node, or run 'chronik-server kafka undo'")
		return nil
	case state == Undoing:
		p.Findings.block(o.Data, "an undo was interrupted", "run 'chronik-server kafka undo' again")
		return nil
	case state == Other:
		p.Findings.block(o.Data, "the directory holds no Kafka data", "specify Kafka's configuration with --config or --kafka-env, and check log.dirs")
		return nil
	}
	p.identities = make([][]byte, len(o.All()))
	for i, dir := range o.All() {
		content, err := vfs.ReadFile(p.fs, filepath.Join(dir, metaName))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			p.Findings.block(dir, "meta.properties is missing", "check log.dirs and metadata.log.dir, and that their volumes are mounted"+o.offlineRemedy(dir))
		case err == nil && len(content) == 0:
			p.Findings.block(dir, "meta.properties is empty", "restore the file that Kafka wrote")
		case p.blockIfDenied(err) != nil:
			return fmt.Errorf("%w%s", err, o.offlineRemedy(dir))
		}
		found, statErr := vfs.Exists(p.fs, originals(dir))
		switch {
		case statErr != nil && err == nil: // an unreadable identity already blocks the import
			return statErr
		case found && isClaimed(p.fs, dir): // the originals may be the only copy
			p.Findings.block(dir, "it is still imported, but "+o.Data+" is not",
				"list the directories that the node used last, or restore all of them from one backup")
			content = nil // checkIdentity would take it for Kafka's
		case found:
			p.Findings.block(originals(dir), "it remains from an earlier import", "move it out of the directory")
		}
		p.identities[i] = content
	}
	return nil
}

func (p *Plan) resume() (err error) {
	if p.phase, err = datadir.ImportPhase(p.fs, p.options.Data); err != nil {
		return err
	}
	j, err := loadJournal(p.fs, p.options.Data, p.phase)
	if err != nil {
		return err
	}
	recorded := j.dirs()
	switch rest, err := j.locate(p.options.Others); {
	case (j.MetadataDir != "") != p.options.Separate():
		p.Findings.block("metadata.log.dir", "it has changed since the import was interrupted", "set it to "+cmp.Or(j.MetadataDir, j.dir))
	case p.options.Separate() && !j.isMetadataDir(p.options.Metadata):
		p.Findings.block(p.options.Metadata, "it is unreadable, or not the metadata.log.dir of the interrupted import",
			"mount the volume that the import started with at "+j.MetadataDir)
	case err != nil || len(rest) > 0:
		p.Findings.block("log.dirs", "its directories have changed since the import was interrupted",
			"mount and list those that the import started with: "+strings.Join(recorded.Chronik(), ", "))
	default:
		p.identities, p.others, p.options.Others = j.Identities, j.Others, j.dirs().Others
		return p.checkCopies(j)
	}
	return nil
}

// checkCopies blocks a resumed import if one directory is an older copy. The conversion would discard the logs of the other
// directories as its own unfinished ones.
func (p *Plan) checkCopies(j *journal) error {
	err := j.checkAges()
	if err != nil {
		return fmt.Errorf("cannot resume the import: %w", err)
	}
	const remedy = "mount the disk that the import used last, or restore all of the node's directories from one backup"
	copied, err := copyFromBefore(p.fs, p.options.Dirs)
	if err != nil {
		return err
	}
	if copied != "" {
		p.Findings.block(copied, "it is a copy from before the import moved Kafka's files, and may lack records", remedy)
		return nil
	}
	for i, other := range j.Others {
		unmoved, err := j.unmoved(i + 1)
		if err != nil {
			return err
		}
		if j.allMoved() && unmoved != "" {
			p.Findings.block(other.Path, "it lacks "+unmoved+", so it may be a copy from before the import moved Kafka's files", remedy)
		}
	}
	return nil
}

func (p *Plan) checkIdentity() error {
	o := &p.options
	p.NodeID, p.ClusterID = o.NodeID, o.ClusterID
	for _, dir := range o.Chronik() {
		p.dirs = append(p.dirs, &dirPlan{path: dir, paths: map[string]string{}, brokerEpoch: -1})
	}
	for i, dir := range o.All() {
		if len(p.identities[i]) == 0 { // checkState has reported it
			continue
		}
		properties, syntaxErr := text.Properties(string(text.Decode(p.identities[i])))
		meta := map[string]string{}
		for _, property := range properties {
			meta[property.Name] = strings.TrimSpace(property.Value)
		}
		version, nodeKey := cmp.Or(meta["version"], "0"), "node.id"
		if version == "0" { // Kafka keeps this version after a migration from ZooKeeper
			p.hadZooKeeper, nodeKey = true, "broker.id"
		}
		node, cluster := meta[nodeKey], meta["cluster.id"]
		p.ClusterID = cmp.Or(p.ClusterID, cluster)
		switch {
		case meta["metadata.directory.id"] != "":
			p.Findings.block(dir, "it is a Chronik data directory that was not exported to Kafka",
				"if "+o.Data+" is an older copy, list the current one, or restore all directories from one backup; otherwise remove this one "+
					"from log.dirs, and keep its files until the imported cluster has all records")
		case syntaxErr != nil || version != "0" && version != "1":
			p.Findings.block(dir, "meta.properties is corrupt, or has an unknown version", "restore the file that Kafka wrote")
		case node == "" || cluster == "":
			p.Findings.block(dir, "meta.properties lacks "+nodeKey+" or cluster.id", "restore the file that Kafka wrote")
		case node != strconv.Itoa(int(o.NodeID)):
			p.Findings.block(dir, fmt.Sprintf("the directory belongs to node %s, but this is node %d", node, o.NodeID), "use this node's directory, or set node.id="+node)
		case text.Printable(cluster) != cluster || !text.IsASCII(cluster): // the nodes send it in gRPC headers
			p.Findings.block(dir, fmt.Sprintf("the cluster ID %+q has characters other than printable ASCII", cluster),
				"stop all Kafka nodes, write another ID to cluster.id in every meta.properties, start Kafka, and restart its clients; or mirror the topics")
		case cluster != p.ClusterID && o.ClusterID != "":
			p.Findings.block(dir, fmt.Sprintf("the directory belongs to cluster %s, but %s names %s", cluster, cmp.Or(o.ClusterIDPlace, "cluster.id"), o.ClusterID),
				"if Kafka runs on this directory, remove that setting, because Kafka's images apply it only to empty directories; otherwise use this cluster's directory")
		case cluster != p.ClusterID:
			p.Findings.block(dir, fmt.Sprintf("the directory belongs to cluster %s, not %s", cluster, p.ClusterID), "use this cluster's directory")
		}
		p.identify(dir, meta["directory.id"])
	}
	p.DirectoryID = p.dirs[0].id
	return nil
}

// retryMissing repeats a read during which a running Kafka may have renamed or deleted a file.
func retryMissing[T any](read func() (T, error)) (result T, err error) {
	for range 5 {
		if result, err = read(); !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return result, err
}

// MetadataLogRemedy is the remedy for a metadata log that lacks records. Kafka does not start with a corrupt or missing snapshot.
// It truncates the log at a corrupt batch, and a majority of such controllers then truncates the intact logs too.
const MetadataLogRemedy = "if a majority of the controllers have intact metadata logs, run Kafka on those until they have a leader, " +
	"move this node's " + metadataLogName + " out of its directory while it is stopped, and run it until it has caught up; " +
	"otherwise do not start or restart Kafka, which can forget topics and discard their logs, " +
	"and see 'Corrupt metadata logs' in docs/migration/history.md"

func (p *Plan) checkMetadata() (err error) {
	const migrateFirst = "complete Kafka's migration to KRaft, or mirror the topics to a new cluster"
	p.Metadata, err = retryMissing(func() (*kraft.Log, error) { return ReadMetadata(p.fs, p.options.Dirs) })
	switch _, ioError := errors.AsType[*fs.PathError](err); {
	case p.hadZooKeeper && errors.Is(err, fs.ErrNotExist):
		p.Findings.block(metadataLogName, "Kafka's metadata log is missing, which suggests that the broker runs in ZooKeeper mode",
			migrateFirst+"; if it is migrated already, set metadata.log.dir as for Kafka")
	case p.hadZooKeeper && err == nil && p.Metadata.End.Offset == 0:
		p.Findings.block(metadataLogName, "Kafka's metadata log is empty, so the broker has never run in KRaft mode", migrateFirst)
	case errors.Is(err, fs.ErrNotExist):
		p.Findings.block(metadataLogName, "Kafka's metadata log is missing",
			"set log.dirs and metadata.log.dir as for Kafka; if Kafka has never run on this directory, use an empty one, with replace.disk=true "+
				"if it replaces a lost disk; do not start Kafka on such a replacement, because it can erase the other replicas")
	case ioError:
		return err
	case errors.Is(err, kraft.ErrUnknownType), errors.Is(err, kraft.ErrUnknownVersion):
		p.Findings.block(metadataLogName, err.Error(), "only Apache Kafka 3.3 to 4.4 is supported; upgrade Chronik, or mirror the topics to a new cluster")
	case err != nil:
		p.Findings.block(metadataLogName, strings.ReplaceAll(err.Error(), "\n", "; "), MetadataLogRemedy)
	case p.Metadata.TornBytes > 0 || p.Metadata.UnfinishedRecords > 0:
		p.Findings.note(Dropped, metadataLogName, "%d bytes of a torn batch, and %d records of an unfinished transaction",
			p.Metadata.TornBytes, p.Metadata.UnfinishedRecords)
	}
	if err == nil { // the remedies for a corrupt log need the newest copy
		p.Findings.note(Kept, "metadata log", "this node's copy ends at epoch %d, offset %d", p.Metadata.End.Epoch, p.Metadata.End.Offset)
	}
	return nil
}

// checkSpace assumes hard links, because only a write can show whether they work.
func (p *Plan) checkSpace() (err error) {
	for _, d := range p.dirs {
		err = cmp.Or(err, ignoreMissing(p.requireSpace(d, true))) // checkState has reported a missing directory
	}
	return cmp.Or(err, ignoreMissing(p.checkMetadataSpace()))
}

// checkMetadataSpace covers a separate metadata.log.dir, in which the import creates the lock, kafka.original and two identities.
func (p *Plan) checkMetadataSpace() error {
	if !p.options.Separate() || p.phase == datadir.Converting {
		return nil
	}
	return p.blockIfFull(p.options.Metadata, "metadata.log.dir", "enlarge the volume, or remove files that are not Kafka's")
}

func (p *Plan) blockIfFull(dir, role, remedy string) error {
	const files, bytes = 4, 1 << 20 // XFS reserves room for the worst case of each operation
	total, free, err := p.fs.Usage(dir)
	if err != nil {
		return err
	}
	inodes, freeInodes, err := p.fs.Inodes(dir)
	if total > 0 && free < bytes || inodes > 0 && freeInodes < files {
		p.Findings.block(dir, fmt.Sprintf("the volume of %s is full; it has less than %d MiB or %d inodes left", role, bytes>>20, files), remedy)
	}
	return err
}

func (p *Plan) requireSpace(d *dirPlan, links bool) error {
	const (
		nodeBytes   = 128 << 20 // the reserve, the write-ahead log and the Raft log
		filesPerLog = 8
		listedBytes = 200 // the journal lists the files of each segment
	)
	if p.phase == datadir.Converting { // the interrupted attempt holds space that the next one reuses
		return p.blockIfFull(d.path, "the interrupted import", "enlarge the volume, or run 'chronik-server kafka undo'")
	}
	logs := p.logsIn(d)
	files, bytes := uint64(filesPerLog*(len(logs)+4)), uint64(nodeBytes)
	for _, l := range logs {
		bytes += uint64(l.producers) * producerBytes
		for _, s := range l.segments {
			bytes += listedBytes
			if s.end > l.replayFrom {
				files, bytes = files+1, bytes+uint64(s.size/snapshotRatio)
			}
			copied := s.torn || !links || s.files[logSuffix].Symlink
			if copied {
				bytes += uint64(s.size)
			}
			if copied || !s.indexed {
				files, bytes = files+3, bytes+uint64(s.size/200) // 20 bytes of indexes per 4 KiB
			}
		}
	}
	bytes += files * blockBytes
	const remedy = "enlarge the volume, or delete data with Kafka"
	total, free, err := p.fs.Usage(d.path)
	if total > 0 && free < bytes {
		detail := fmt.Sprintf("the import needs %d MiB, but %d MiB are free", bytes>>20+1, free>>20)
		if !links {
			detail = "the file system has no hard links, so " + detail
		}
		p.Findings.block(p.subject(d, "disk space"), detail, remedy)
	} else if low := storage.LowSpace(total); total > 0 && free < bytes+low && slices.ContainsFunc(logs, p.isReplicated) {
		p.reportLowSpace(d, fmt.Sprintf("Chronik rejects writes to replicated partitions below %d MiB of free space; the import needs %d MiB more, "+
			"but %d MiB are free", low>>20, bytes>>20+1, free>>20), remedy)
	}
	if total, free, _ := p.fs.Inodes(d.path); total > 0 && free < files {
		p.Findings.block(p.subject(d, "disk space"), fmt.Sprintf("the import needs %d inodes, but %d are free", files, free), remedy)
	} else if spare := datadir.SpareInodes(total); total > 0 && free < files+spare {
		p.reportLowSpace(d, fmt.Sprintf("Chronik rejects writes below %d free inodes; the import needs %d more, but %d are free", spare, files, free), remedy)
	}
	return err
}

// reportLowSpace blocks a check, because Kafka can still free space, whereas deleting imported records frees none. It does
// not block a starting node, which can at least serve reads and end the outage.
func (p *Plan) reportLowSpace(d *dirPlan, detail, remedy string) {
	if p.options.Depth == Quick {
		p.Findings.note(Changed, p.subject(d, "disk space"), "%s", detail)
		return
	}
	p.Findings.block(p.subject(d, "disk space"), detail, remedy)
}

func (p *Plan) isReplicated(l *logPlan) bool {
	if p.Metadata == nil {
		return false
	}
	return len(p.Metadata.Image.Topics[l.ID.TopicID].Partitions[l.ID.Partition].Replicas) > 1
}
