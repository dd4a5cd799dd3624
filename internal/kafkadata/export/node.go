package export

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

const (
	manifestName  = "kafka-export.json"
	snapshotName  = "kafka-export.snapshot"
	metaName      = "meta.properties"
	metadataTopic = "__cluster_metadata"

	cleanShutdownName = ".kafka_cleanshutdown"

	restartRemedy = "start Chronik on all nodes, wait until 'chronik-server cluster status' is healthy, and shut it down cleanly"
	repairRemedy  = "start Chronik, and repair the log as in docs/operations/corruption.md"
)

var (
	// ownFile matches what only Chronik uses in a data directory, and deleted logs. The open suffixes exclude "-", so
	// that they cannot match the log of a topic such as "shared.wallet".
	ownFile = regexp.MustCompile(`^(__raft_metadata-0[^-]*|\.pid|clean-shutdown|registration|reserve|recovery-point|flushed-offsets|` +
		`trimmed-starts|shared\.wal[^-]*|(purge|import)-offset-checkpoint|remote-cache|object-store\.json|confluent-schemas\.tsv|` +
		`log-directories(\.[0-9a-f]{32})?|.*-\d+\.[0-9a-f]{32}-delete)(\.tmp)?$`)
	// strayLog matches the directories that both brokers set aside.
	strayLog = regexp.MustCompile(`-\d+\.[0-9a-f]{32}-stray$`)
)

// ErrRemoved means that a node's metadata log ends with the node's removal.
var ErrRemoved = errors.New("the node was removed from the cluster")

// Node is a stopped node. Its exported fields are the manifest.
type Node struct {
	ID          int32
	Directory   kraft.UUID
	BrokerEpoch int64 // at the shutdown; -1 if the node has crashed, and has not registered since
	CrashEpoch  int64 `json:",omitempty"` // the broker epoch at that crash
	Millis      int64 `json:",omitempty"` // the time of its last metadata entry
	Position    Position
	Logs        []storage.ClosedLog
	Others      []Secondary `json:",omitempty"`
	Stale       []string    `json:",omitempty"` // the names of those Logs that are set aside
	Checksum    uint32      // of the other fields
	// Metadata is nil if an earlier export has started to convert the directory.
	Metadata *Metadata `json:"-"`
	// EncodeSchemas writes the content of the file of schemas. The caller of Open sets it.
	EncodeSchemas SchemaEncoder `json:"-"`
	// SkipSpaceCheck lets the caller of Open override the estimate of the required space.
	SkipSpaceCheck bool `json:"-"`

	schemaBytes int64  // the size of the file of schemas, from checkSchemas
	createdDir  string // the first directory that Convert has created on the path of the metadata directory

	fs    vfs.FS
	dirs  kafkadata.Dirs    // Data and Metadata are set, and may be equal
	homes map[string]string // the paths of the secondary directories, by the names of their logs
}

// Open reads the directories of a node, and changes nothing. The caller holds kafkadata.Lock. readMetadata reads the
// node's metadata log.
func Open(fsys vfs.FS, dirs kafkadata.Dirs, readMetadata func() (*Metadata, error)) (*Node, error) {
	if !dirs.Separate() {
		dirs.Metadata = dirs.Data
	}
	n := &Node{fs: fsys, dirs: dirs}
	meta, err := datadir.LoadMeta(fsys, dirs.Data)
	if errors.Is(err, datadir.ErrExporting) {
		if err := n.loadManifest(); err != nil {
			return nil, err
		}
		return n, n.locateOthers()
	}
	if datadir.IsKafka(fsys, dirs.Data) {
		if !n.loadPending() {
			return nil, n.notPendingError()
		}
		return n, n.locateOthers()
	}
	if errors.Is(err, datadir.ErrNoMeta) {
		return nil, fmt.Errorf("%s is not the data directory of a node; pass the node's --config or --data-dir", dirs.Data)
	}
	if err := cmp.Or(datadir.CheckNotKafka(fsys, dirs.Data), err); err != nil {
		return nil, err
	}
	if meta.Secondary() {
		return nil, fmt.Errorf("%s is not the node's metadata directory; pass the node's --config, with all of its log.dirs", dirs.Data)
	}
	var metadataErr error
	n.Metadata, metadataErr = readMetadata()
	if errors.Is(metadataErr, ErrRemoved) { // it has exited without a clean shutdown
		return nil, fmt.Errorf("cannot export node %d: %w, and its replicas have moved; export only the remaining nodes, and "+
			"leave this one out of Kafka's cluster", meta.NodeID, ErrRemoved)
	}
	epoch, clean, err := datadir.LoadCleanShutdown(fsys, dirs.Data)
	if err != nil || !clean {
		return nil, cmp.Or(err, fmt.Errorf("node %d was not shut down cleanly; %s; if its disk is full, free some space first; "+
			"if other nodes are already exported, start and stop only this one; "+
			"if it was removed from the cluster while it was down, do not export it", meta.NodeID, restartRemedy))
	}
	n.Logs, err = storage.ReadClosedLogs(fsys, dirs.Data)
	err = cmp.Or(err, metadataErr)
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("%w; %s", err, kafkadata.ProbeRemedy(err))
	}
	if err != nil {
		return nil, fmt.Errorf("%w; %s", err, restartRemedy)
	}
	if n.Metadata.Image.ClusterID() != meta.ClusterID || n.Metadata.Image.Seeding().Remaining > 0 {
		return nil, fmt.Errorf("node %d has not completed its import or fork; %s", meta.NodeID, restartRemedy)
	}
	n.ID, n.Directory, n.BrokerEpoch, n.Position = meta.NodeID, meta.DirectoryID, epoch, n.Metadata.position()
	n.Millis = n.Metadata.Image.NowMillis()
	if epoch < 0 {
		registered, err := datadir.LoadRegistration(fsys, dirs.Data)
		if err != nil {
			return nil, err
		}
		n.CrashEpoch = registered.Epoch
	}
	return n, n.readOthers()
}

// IsPending reports whether Kafka's directories are from an export, and Kafka has not started on them.
func IsPending(fsys vfs.FS, dirs kafkadata.Dirs) bool {
	dirs.Metadata = cmp.Or(dirs.Metadata, dirs.Data)
	return (&Node{fs: fsys, dirs: dirs}).loadPending()
}

// loadPending loads the manifest of a complete export, unless Kafka has started and added a segment to the snapshot.
func (n *Node) loadPending() bool {
	files, _ := n.fs.ReadDir(n.metadataLog())
	return len(files) == 1 && n.loadManifest() == nil
}

// notPendingError explains why the export of one of Kafka's directories cannot be repeated.
func (n *Node) notPendingError() error {
	exported, manifestErr := vfs.Exists(n.fs, n.path(manifestName))
	configured, configuredErr := vfs.Exists(n.fs, n.metadataLog())
	inData, dataErr := vfs.Exists(n.fs, n.path(metadataTopic+"-0"))
	switch err := cmp.Or(manifestErr, configuredErr, dataErr); {
	case err != nil:
		return err
	case exported && !configured && inData:
		return fmt.Errorf("an earlier export wrote the metadata log to %s, and a repeated one cannot move it to %s; "+
			"set metadata.log.dir=%[1]s for this command and for Kafka", n.dirs.Data, n.dirs.Metadata)
	case exported && !configured:
		return fmt.Errorf("%s is already exported, but its metadata log is not in %s; mount the metadata.log.dir of the earlier export, "+
			"and set it for this command and for Kafka, which may otherwise start as an empty cluster", n.dirs.Data, n.dirs.Metadata)
	case exported:
		_, err = n.fs.ReadDir(n.metadataLog())
		if err != nil {
			return fmt.Errorf("cannot read the metadata log of the earlier export: %w; check its disk and permissions", err)
		}
	}
	return fmt.Errorf("%s already belongs to Apache Kafka, so it cannot be exported; unless an export has converted it, it lacks "+
		"the records that Chronik has written, and Kafka would truncate the exported replicas to match it; "+
		"see 'Recover from a partial export' in docs/migration/export.md", n.dirs.Data)
}

func (n *Node) path(name string) string { return filepath.Join(n.dirs.Data, name) }

// SnapshotCopy returns the path at which Convert keeps its snapshot. Releases up to 0.4.0 have kept none.
func (n *Node) SnapshotCopy() string { return n.path(snapshotName) }

func (n *Node) metadataLog() string { return filepath.Join(n.dirs.Metadata, metadataTopic+"-0") }

func (n *Node) checksum() uint32 {
	fields := *n
	fields.Checksum = 0
	p, _ := json.Marshal(&fields) // numbers and strings cannot fail
	return crc32.ChecksumIEEE(p)
}

func (n *Node) loadManifest() error {
	p, err := vfs.ReadFile(n.fs, n.path(manifestName))
	if err == nil {
		err = json.Unmarshal(p, n)
	}
	if err == nil && n.Checksum != n.checksum() {
		err = errors.New("its checksum does not match")
	}
	if err != nil {
		return fmt.Errorf("cannot resume the export without %s: %w; restore the directory from a backup", n.path(manifestName), err)
	}
	return nil
}

// Check returns the findings of the snapshot and of this node. It changes no file.
func (n *Node) Check(s *Snapshot) (kafkadata.Findings, error) {
	var r report
	switch own, subject := n.Position, fmt.Sprint("node ", n.ID); {
	case s.Source.ClusterID != own.ClusterID:
		r.block(subject, fmt.Sprintf("it belongs to cluster %s, and the snapshot to cluster %s", own.ClusterID, s.Source.ClusterID),
			"use the snapshot of its own cluster")
	case !s.Source.SameLog(own):
		r.block(subject, "the snapshot is from before this node's import, or from an older release",
			"delete all copies of the file, and write a new one with --write-snapshot")
	case own.Generation < s.Source.Generation:
		r.block(subject, "this directory was left out of a quorum recovery",
			"export the directory that has replaced it; if the node was removed instead, leave it out of Kafka's cluster")
	case !s.Source.Covers(own):
		remedy := "run the export with --write-snapshot on this node, and then with that file on all others"
		if n.Metadata == nil {
			remedy = "use the snapshot that this node was exported with; --write-snapshot with a new file name writes it again"
		}
		r.block(subject, fmt.Sprintf("the snapshot is stale: it ends at %v, and this node's metadata log at %v", s.Source, own), remedy)
	default:
		n.checkLogs(&r, s.Image)
		n.checkLostMarkers(&r, s)
		n.checkSchemas(&r, s.Image)
	}
	n.checkWritable(&r)
	n.checkNesting(&r, s.Image)
	err := errors.Join(n.checkMetadataDir(&r), n.checkSpace(&r, s))
	for _, dir := range n.dirs.Chronik() {
		err = errors.Join(err, n.checkDataDir(&r, dir))
	}
	return slices.Concat(s.Findings, r.findings()), err
}

// checkLogs verifies the replicas that Kafka will elect. It would create a missing log empty, and the followers would
// then truncate theirs.
func (n *Node) checkLogs(r *report, image *kraft.Image) {
	present := map[storage.LogID]bool{}
	for _, l := range n.Logs {
		present[l.ID] = !n.isStale(l.ID)
		if errors.Is(l.Err, fs.ErrPermission) {
			r.block("log "+l.ID.String(), l.Err.Error(), kafkadata.ProbeRemedy(l.Err))
		} else if l.Err != nil {
			r.block("log "+l.ID.String(), l.Err.Error(),
				"run Chronik for a minute, so that it rebuilds or copies the file, and shut it down cleanly; if that fails, see docs/operations/corruption.md")
		}
	}
	n.checkDirectories(r, image)
	broker := image.Brokers[n.ID]
	outdated := max(n.BrokerEpoch, n.CrashEpoch) < broker.BrokerEpoch || !slices.Contains(broker.LogDirs, n.Directory)
	for _, name := range slices.Sorted(maps.Keys(image.TopicIDs)) {
		partitions := image.Topics[image.TopicIDs[name]].Partitions
		for index := range int32(len(partitions)) {
			p := partitions[index]
			id := storage.LogID{Topic: name, Partition: index, TopicID: p.TopicID}
			switch {
			case !slices.Contains(p.ISR, n.ID):
			case outdated:
				r.block("log "+id.String(), "this directory is not the one that the node last ran on", "use that directory, or "+restartRemedy)
			case !present[id] && p.Directories != nil && p.Directories[slices.Index(p.Replicas, n.ID)] != kraft.UUID{}:
				r.block("log "+id.String(), "it is missing", restartRemedy)
			}
		}
	}
	if n.CrashEpoch > 0 {
		r.add(kafkadata.Changed, fmt.Sprint("node ", n.ID), "it has not rejoined the cluster since a crash; if its machine crashed too, it may lack "+
			"the last records of topics with write.caching=true, and Kafka truncates their other replicas to match it",
			"unless other nodes are already exported, "+restartRemedy)
	}
	r.add(kafkadata.Kept, fmt.Sprint("node ", n.ID), fmt.Sprintf("%d logs", len(n.Logs)), "")
}

// walkLed visits the records of a partition, if this node has the replica that Kafka will elect.
func (n *Node) walkLed(topic string, p kraft.Partition, visit func(coordinator.Record) error) error {
	if !slices.Contains(p.ISR, n.ID) {
		return nil
	}
	_, err := n.walk(topic, p, visit)
	return err
}

// walk visits the records of this node's replica of a partition, if it has one.
func (n *Node) walk(topic string, p kraft.Partition, visit func(coordinator.Record) error) (found bool, err error) {
	id := storage.LogID{Topic: topic, Partition: p.PartitionID, TopicID: p.TopicID}
	if n.isStale(id) || !slices.ContainsFunc(n.Logs, func(l storage.ClosedLog) bool { return l.ID == id }) {
		return false, nil
	}
	files, err := n.fs.ReadDir(n.logPath(id))
	for _, info := range files {
		if filepath.Ext(info.Name) != ".log" {
			continue
		}
		name := filepath.Join(n.logPath(id), info.Name)
		if err := kafkadata.WalkSegment(n.fs, name, info.Size, visit); err != nil {
			return true, fmt.Errorf("%s: %w", name, err)
		}
	}
	return true, err
}

func (n *Node) checkDataDir(r *report, dir string) error {
	logs := map[string]bool{}
	for _, l := range n.logsIn(dir) {
		logs[l.ID.String()] = true
	}
	entries, err := n.fs.ReadDir(dir)
	for _, e := range entries {
		switch path := filepath.Join(dir, e.Name); {
		case !e.IsDir || logs[e.Name] || ownFile.MatchString(e.Name) || strayLog.MatchString(e.Name):
		case n.Metadata == nil && (e.Name == metadataTopic+"-0" || e.Name == registryLog): // of the earlier export
		case storage.IsMove(e.Name):
			r.add(kafkadata.Dropped, "moves into "+dir, "they are unfinished; the logs stay where they are", "")
		case e.Name == datadir.OriginalName:
			r.add(kafkadata.Dropped, path, "the files from before the import, as with 'kafka finish'", "")
		case dir == n.dirs.Data && n.dirs.MetadataOnly: // Kafka loads no logs from it
		default:
			r.block(path, "it is not a known log, and Kafka does not start beside other directories", "move it out of the data directory")
		}
	}
	return err
}

// checkMetadataDir keeps a wrong metadata.log.dir from overwriting another node's metadata.
func (n *Node) checkMetadataDir(r *report) error {
	if !n.dirs.Separate() {
		return nil
	}
	p, err := vfs.ReadFile(n.fs, filepath.Join(n.dirs.Metadata, metaName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil && !hasDirectoryID(p, n.Directory) {
		r.block(n.dirs.Metadata, "it belongs to another node, or has the identity from a start of this node without its disk",
			"set metadata.log.dir to this node's directory, or to an empty one")
	}
	return err
}
