package kafkadata

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// ErrNotAccepted means that Undo would lose data, and has done nothing.
var ErrNotAccepted = errors.New("an undo loses everything that was written since the import")

// Written is a range of offsets that a log has received since the import.
type Written struct {
	Log   string `json:"log"`
	First int64  `json:"firstOffset"`
	Last  int64  `json:"lastOffset"`
}

// Deleted is a range of Kafka's offsets that DeleteRecords or retention has removed since the import.
type Deleted Written

// ClusterLoss is the part of a Loss that a node's metadata shows.
type ClusterLoss struct {
	// Changes describes the changes to topics, configurations, ACLs, quotas and users.
	Changes []string
	// DeletedTopics has the IDs of Kafka's topics that were deleted since the import.
	DeletedTopics [][16]byte
	// Approximate means that the node's copy of Kafka's metadata was behind, so Changes can include Kafka's last ones.
	Approximate bool
	// OtherBrokers have run since the import, so they may have new records. An export of those records needs all
	// nodes, so the first undo on any node abandons them.
	OtherBrokers []int32
	// RegistryEpoch is the first leader epoch of the schema registry's topic whose schema IDs are unused, or 0 if all are.
	RegistryEpoch int32
	// RemovedBrokers have left the cluster since the import. Kafka still expects their replicas on them, so an undo
	// discards the copies that have moved to the remaining nodes.
	RemovedBrokers []int32
	// ReplacedBrokers have lost their originals with their disks. Kafka may still elect them, and then truncates the other
	// replicas. Undo fails without AcceptIncomplete.
	ReplacedBrokers []int32
	// LostVoters are a majority of Kafka's voters, and were removed or have had their disks replaced. If they are formatted again,
	// they can elect an empty metadata log, and the brokers then discard all topics.
	LostVoters []int32
	// QuorumReplaced means that the replaced disks alone are a majority. Undo fails without AcceptIncomplete.
	QuorumReplaced bool
}

// Loss is what an undo discards.
type Loss struct {
	Written []Written
	Deleted []Deleted // these records return
	ClusterLoss
	// Unlisted is why the other fields are incomplete, or nil.
	Unlisted error
	// Incomplete lists the original files that were corrupted, deleted or truncated. It is empty without AcceptIncomplete,
	// because Undo then fails.
	Incomplete []string

	Restored []string // Kafka's directories
	Added    []string // the directories that the node has gained since the import; the undo empties them
}

// NeedsAccept reports whether the undo may lose anything.
func (l Loss) NeedsAccept() bool {
	brokers := len(l.OtherBrokers) + len(l.RemovedBrokers) + len(l.ReplacedBrokers) + len(l.LostVoters)
	return len(l.Written)+len(l.Deleted)+len(l.Changes)+len(l.Incomplete)+brokers > 0 || l.Unlisted != nil
}

// UndoOptions configure Undo.
type UndoOptions struct {
	// Accept permits a Loss.
	Accept bool
	// AcceptIncomplete permits an undo although some of Kafka's original files are missing or corrupt.
	AcceptIncomplete bool
	// DryRun only checks the originals and returns the Loss. It still replays the write-ahead log of a crashed node.
	DryRun bool
	// ReadClusterLoss reads Chronik's metadata log. Undo calls it under the lock, unless the node has no such log.
	ReadClusterLoss func(Dirs) (ClusterLoss, error)
}

// Undo restores Kafka's directories, also after an interrupted import or undo. It locks them itself. d.Metadata and
// d.Others default to the directories that the node has recorded. The result is also valid with ErrNotAccepted.
func Undo(fsys vfs.FS, d Dirs, o UndoOptions) (lost Loss, err error) {
	phase, err := datadir.ImportPhase(fsys, d.Data)
	if err != nil {
		return lost, err
	}
	restored := datadir.IsKafka(fsys, d.Data)
	if meta, err := datadir.LoadMeta(fsys, d.Data); err == nil && meta.Secondary() {
		return lost, fmt.Errorf("%s is not the node's metadata directory; pass that directory, or the node's configuration", d.Data)
	}
	if !restored && (phase == datadir.NoImport || phase == datadir.Finishing) {
		return lost, fmt.Errorf("%s has no import to undo: it was not imported from Kafka, its node or disk was added later, or "+
			"'kafka finish' has removed the originals; check --data-dir, or use 'chronik-server kafka export'", d.Data)
	}
	// Without Kafka's meta.properties, the originals are needed. With it, they exist only if an operator copied that file.
	kept, err := vfs.Exists(fsys, originals(d.Data))
	if err != nil {
		return lost, err
	}
	var j *journal
	needed, locked := phase != datadir.NoImport && (kept || !restored), d
	if phase != datadir.NoImport {
		if j, err = loadJournal(fsys, d.Data, phase); errors.Is(err, errCorruptJournal) {
			j, err = rebuildJournal(fsys, d, phase)
		}
		if err != nil {
			return lost, err
		}
		if j.MetadataDir != "" && d.Separate() {
			j.MetadataDir = d.Metadata
		}
		err = j.findAll(d)
		if err != nil && needed {
			return lost, err
		}
		d, locked = j.dirs(), j.dirs()
		locked.Others = append(locked.Others, j.addedPaths()...)
	} else {
		err = checkNoneImported(fsys, d)
		if err != nil {
			return lost, err
		}
	}
	lock, err := Lock(fsys, locked)
	if err != nil {
		return lost, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if now, err := datadir.ImportPhase(fsys, d.Data); now != phase || err != nil {
		return lost, cmp.Or[error](err, lockedError(d.Data))
	}
	if needed {
		lost, err = j.undo(o)
		if vfs.OutOfSpace(err) {
			err = fmt.Errorf("%w; enlarge the volume or delete other files on it, and repeat the command; do not delete the broker's files", err)
		}
		if err != nil {
			return lost, err
		}
	}
	if o.DryRun {
		return lost, nil
	}
	for _, dir := range d.Chronik() {
		err = cmp.Or(err, ignoreMissing(removeScraps(fsys, dir)))
	}
	return lost, cmp.Or(err, removeJournal(fsys, d.Data))
}

// removeScraps removes the temporary files that an interrupted process may have left.
func removeScraps(fsys vfs.FS, dir string) error {
	return removeAll(fsys, dir, ".pid", "disk-probe.tmp", linkProbeName, metaName+".tmp", string(datadir.Moving)+".tmp", string(datadir.Converting)+".tmp")
}

func (j *journal) undo(o UndoOptions) (lost Loss, err error) {
	err = cmp.Or(j.checkOriginals(), j.checkDiscarded(), j.probeUndo())
	if err != nil {
		return lost, err
	}
	if j.phase == datadir.Imported {
		lost = j.loss(o)
		if lost.Incomplete, err = j.checkSizes(o.AcceptIncomplete, lost.DeletedTopics); err != nil {
			return Loss{}, err
		}
		if len(lost.ReplacedBrokers) > 0 && !o.AcceptIncomplete {
			return lost, fmt.Errorf("the disk of broker %d was replaced since the import, so it lacks Kafka's original files, and Kafka could "+
				"elect it and erase the other replicas; use 'chronik-server kafka export' on all nodes; "+
				"to undo the import without that disk, add --accept-incomplete", lost.ReplacedBrokers[0])
		}
		if lost.QuorumReplaced && !o.AcceptIncomplete {
			return lost, fmt.Errorf("the disks of most of Kafka's controllers were replaced since the import, so they could start an empty "+
				"metadata log, and the brokers would discard all topics; use 'chronik-server kafka export' on all nodes; "+
				"to undo the import without the controllers %v, add --accept-incomplete", lost.LostVoters)
		}
	}
	if j.phase == datadir.Converting { // the import may have finished on a copy of this directory
		lost.Unlisted = j.checkAges()
	}
	lost.Restored, lost.Added = j.dirs().All(), j.addedPaths()
	switch {
	case o.DryRun:
		return lost, nil
	case o.Accept:
	case lost.Unlisted != nil:
		return lost, fmt.Errorf("%w, and it cannot be listed: %w", ErrNotAccepted, lost.Unlisted)
	case lost.NeedsAccept():
		return lost, ErrNotAccepted
	}
	if err := j.keepRegistryEpoch(lost.RegistryEpoch); err != nil {
		return lost, err
	}
	if j.allMoved() {
		if err := j.enter(datadir.Discarding); err != nil {
			return lost, err
		}
		if err := j.discardAll(); err != nil {
			return lost, err
		}
	}
	if err := j.enter(datadir.Restoring); err != nil {
		return lost, err
	}
	if j.rebuilt || j.moved { // restore removes the only other copies of the identities and the paths
		if err := j.save(); err != nil {
			return lost, err
		}
	}
	return lost, j.restore()
}

// discardAll removes Chronik's files. An added directory loses its identity last, so that a repetition finds it.
func (j *journal) discardAll() error {
	for _, dir := range slices.Concat(j.dirs().Chronik(), j.addedPaths()) {
		if err := discard(j.fs, dir); err != nil {
			return err
		}
	}
	for _, dir := range j.addedPaths() {
		if err := removeScraps(j.fs, dir); err != nil {
			return err
		}
		if err := removeAll(j.fs, dir, metaName); err != nil {
			return err
		}
	}
	return nil
}

// allMoved reports whether all of Kafka's files are in kafka.original.
func (j *journal) allMoved() bool { return j.phase != datadir.Moving && j.phase != datadir.Restoring }

// checkOriginals prevents an undo from discarding the only copy of a log.
func (j *journal) checkOriginals() error {
	if !j.allMoved() {
		if j.MetadataDir != "" && !j.isMetadataDir(j.MetadataDir) { // with Kafka's identity, an empty one would start an empty cluster
			return fmt.Errorf("%s is unreadable, or not the metadata.log.dir that was imported; mount that volume, and pass the node's configuration",
				j.MetadataDir)
		}
		copied, err := copyFromBefore(j.fs, j.dirs())
		if copied != "" {
			return fmt.Errorf("%s is a copy from before the import, and may lack records; mount the disk that was imported, "+
				"or restore all of the node's directories from one backup", copied)
		}
		return err
	}
	const remedy = "mount or restore it, or use 'chronik-server kafka export'"
	for i, dir := range j.dirs().All() {
		if p, _ := vfs.ReadFile(j.fs, filepath.Join(originals(dir), metaName)); !bytes.Equal(p, j.Identities[i]) {
			return fmt.Errorf("%s is missing, unreadable, or belongs to another node; %s", originals(dir), remedy)
		}
	}
	if j.MetadataDir != "" && isClaimed(j.fs, j.dir) && isClaimed(j.fs, j.MetadataDir) && !importedTogether(j.fs, j.dirs()) {
		return fmt.Errorf("%s and %s are from different imports; pass a configuration with the directories that the node used last, "+
			"or use 'chronik-server kafka export'", j.dir, j.MetadataDir)
	}
	metadataLog, err := metadataLogDir(j.fs, j.dirs())
	if err != nil {
		return err
	}
	needed := []string{metadataLog}
	homes := j.dirs().Chronik()
	for name, l := range j.Logs {
		needed = append(needed, filepath.Join(originals(homes[l.Dir]), cmp.Or(l.Future, name)))
	}
	for _, dir := range needed {
		if _, err := j.fs.Stat(dir); err != nil {
			return fmt.Errorf("an original log is missing: %w; %s", err, remedy)
		}
	}
	return nil
}

func (j *journal) loss(o UndoOptions) (lost Loss) {
	logsErr := j.compareLogs(&lost)
	hasRun, err := vfs.Exists(j.fs, filepath.Join(j.dir, raftLogName))
	if hasRun {
		lost.ClusterLoss, err = o.ReadClusterLoss(j.dirs())
	}
	if err != nil {
		lost.RegistryEpoch = j.loggedRegistryEpoch()
	}
	lost.Unlisted = cmp.Or(j.checkAges(), logsErr, err)
	return lost
}

// compareLogs adds the written and the deleted records to a Loss.
func (j *journal) compareLogs(lost *Loss) error {
	if j.rebuilt {
		return errCorruptJournal
	}
	extents, err := j.readExtents()
	for _, e := range extents {
		first := int64(0)
		if imported := j.Logs[e.ID.String()]; imported.TopicID == kraft.UUID(e.ID.TopicID).String() {
			first = imported.Offset
			if i := slices.IndexFunc(e.Epochs, func(x storage.Epoch) bool { return x.Epoch > imported.Epoch }); i >= 0 {
				first = min(first, e.Epochs[i].Start) // lower after a truncation
			}
			if start := min(e.Start, imported.Offset); imported.Start != nil && *imported.Start < start {
				lost.Deleted = append(lost.Deleted, Deleted{Log: e.ID.String(), First: *imported.Start, Last: start - 1})
			}
		}
		if first < e.End {
			lost.Written = append(lost.Written, Written{Log: e.ID.String(), First: first, Last: e.End - 1})
		}
	}
	return err
}

// readExtents lists the logs of all directories in name order. Of two copies, which a move can leave, it keeps the longer.
func (j *journal) readExtents() (all []storage.Extent, err error) {
	for _, dir := range slices.Concat(j.dirs().Chronik(), j.addedPaths()) {
		if err := storage.ReplayWAL(j.fs, dir); err != nil {
			return nil, err
		}
		extents, err := storage.ReadExtents(j.fs, dir)
		if err != nil {
			return nil, err
		}
		all = append(all, extents...)
	}
	recorded, err := j.recordedExtents()
	all = append(all, recorded...) // last, because they have no epochs
	slices.SortStableFunc(all, func(a, b storage.Extent) int {
		return cmp.Or(cmp.Compare(a.ID.String(), b.ID.String()), cmp.Compare(b.End, a.End))
	})
	if len(j.missing) > 0 {
		err = fmt.Errorf("the data directory %s, which was added after the import, is missing or unreadable", j.missing[0])
	}
	return slices.CompactFunc(all, func(a, b storage.Extent) bool { return a.ID == b.ID }), err
}

// restore moves the originals back, and only then admits Kafka, to the directory with the journal last.
func (j *journal) restore() error {
	if err := removeAll(j.fs, j.dir, datadir.MembersName, datadir.MembersName+".tmp"); err != nil {
		return err
	}
	for _, dir := range j.dirs().All() {
		entries, err := j.fs.ReadDir(originals(dir))
		if err == nil {
			entries = slices.DeleteFunc(entries, func(e vfs.FileInfo) bool { return e.Name == metaName || e.Name == metaName+".tmp" })
			err = moveAll(j.fs, originals(dir), dir, entries)
		} else {
			err = ignoreMissing(err)
		}
		if err != nil {
			return err
		}
		if err := removeAll(j.fs, dir, datadir.OriginalName); err != nil {
			return err
		}
	}
	for i, dir := range slices.Backward(j.dirs().All()) {
		err := restoreIdentity(j.fs, dir, j.Identities[i])
		if err != nil {
			return err
		}
	}
	return nil
}

// restoreIdentity needs no space in a directory that was too full for the import to claim it.
func restoreIdentity(fsys vfs.FS, dir string, identity []byte) error {
	path := filepath.Join(dir, metaName)
	current, err := vfs.ReadFile(fsys, path)
	if err == nil && bytes.Equal(current, identity) {
		return removeAll(fsys, dir, metaName+".tmp") // also syncs the rename of an interrupted undo
	}
	return vfs.ReplaceFileDurable(fsys, path, identity)
}
