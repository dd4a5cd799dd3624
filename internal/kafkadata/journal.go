package kafkadata

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)

	errCorruptJournal = errors.New("the import journal is corrupt")
)

// Origin describes the Kafka node that used a directory.
type Origin struct {
	NodeID      int32    `json:"nodeId"`
	ClusterID   string   `json:"clusterId"`
	DirectoryID [16]byte `json:"directoryId"` // zero before Kafka 3.7
	Clean       bool     `json:"clean"`       // the broker shut down cleanly
	BrokerEpoch int64    `json:"brokerEpoch"` // of that shutdown, or -1

	Defaults Defaults `json:"defaults,omitzero"`
}

// Defaults are the static settings of a node that an import turns into cluster-wide defaults.
type Defaults struct {
	MinISR          int32 `json:"minIsr"` // 0 if it is not set
	UncleanElection bool  `json:"uncleanElection"`
}

// journal is the record of an import. The name of its file is the phase.
type journal struct {
	Origin      Origin            `json:"origin"`
	DataDir     string            `json:"dataDir,omitempty"`     // dir at the import; release 0.4.0 omits it
	MetadataDir string            `json:"metadataDir,omitempty"` // if it is separate
	Others      []otherDir        `json:"others,omitempty"`
	Identities  [][]byte          `json:"identities"` // Kafka's meta.properties, in the order of Dirs.All
	Logs        map[string]logEnd `json:"logs"`
	// Sizes has the files that Kafka needs after an undo, by their directory in each kafka.original. It is in the order of Dirs.All.
	// Release 0.4.0 omits it.
	Sizes []map[string]fileSizes `json:"fileSizes,omitempty"`
	// Checksums has the CRC-32C of some of those files, by their path in each kafka.original; see hasChecksum. Release 0.4.0 omits it.
	Checksums []map[string]uint32 `json:"fileChecksums,omitempty"`

	fs      vfs.FS
	dir     string
	phase   datadir.Phase
	added   []otherDir // the directories that the node has gained since the import
	missing []string   // added directories that were not found
	moved   bool       // a path differs from the one in the file
	rebuilt bool       // the file is corrupt, so Origin and Logs are unknown
}

// logEnd is where a log ended at the import.
type logEnd struct {
	TopicID string `json:"topicId"`
	Start   *int64 `json:"start,omitempty"` // release 0.4.0 omits it
	Offset  int64  `json:"offset"`
	Epoch   int32  `json:"epoch"`
	Dir     int    `json:"dir,omitempty"`    // an index into Dirs.Chronik
	Future  string `json:"future,omitempty"` // the name of the original, if that is a future log
}

func checksumLine(body []byte) []byte {
	return fmt.Appendf(nil, "crc32c=%08x\n", crc32.Checksum(body, castagnoli))
}

func loadJournal(fsys vfs.FS, dir string, phase datadir.Phase) (*journal, error) {
	j := &journal{fs: fsys, dir: dir, phase: phase}
	p, err := vfs.ReadFile(fsys, j.path())
	if err != nil {
		return nil, err
	}
	body, sum, _ := bytes.Cut(p, []byte("\n"))
	if !bytes.Equal(sum, checksumLine(body)) || json.Unmarshal(body, j) != nil || !j.hasAllIdentities() {
		return nil, fmt.Errorf("%s: %w; run 'chronik-server kafka undo' with the node's configuration, and import it again", j.path(), errCorruptJournal)
	}
	return j, nil
}

// hasAllIdentities does not compare paths, because the journal's directory may now be mounted at the recorded MetadataDir.
func (j *journal) hasAllIdentities() bool {
	want := 1 + len(j.Others)
	if j.MetadataDir != "" {
		want++
	}
	return len(j.Identities) == want
}

// rebuildJournal derives what an undo needs from the originals. d must name any separate metadata directory.
func rebuildJournal(fsys vfs.FS, d Dirs, phase datadir.Phase) (j *journal, err error) {
	j = &journal{fs: fsys, dir: d.Data, phase: phase, rebuilt: true}
	if d.Separate() {
		j.MetadataDir, err = filepath.Abs(d.Metadata)
		if !importedTogether(fsys, d) {
			err = fmt.Errorf("%s is not this node's metadata directory", d.Metadata)
		}
	}
	err = cmp.Or(err, j.rebuildOthers(d.Others))
	for _, dir := range j.dirs().All() {
		identity, readErr := vfs.ReadFile(fsys, filepath.Join(originals(dir), metaName))
		j.Identities, err = append(j.Identities, identity), cmp.Or(err, readErr)
	}
	if err == nil {
		err = statMetadataLog(fsys, d)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w, and cannot be rebuilt: %w; pass the node's configuration with its log.dirs and metadata.log.dir, "+
			"restore the journal from a backup, or use 'chronik-server kafka export'", j.path(), errCorruptJournal, err)
	}
	return j, nil
}

// importedTogether is false if the metadata volume has been unmounted, or given to another node.
func importedTogether(fsys vfs.FS, d Dirs) bool {
	data, dataErr := datadir.LoadMeta(fsys, d.Data)
	metadata, err := datadir.LoadMeta(fsys, d.Metadata)
	return dataErr == nil && err == nil && data.DirectoryID == metadata.DirectoryID
}

// LoadOrigin returns the origin of a directory in state Imported. In other states, the error wraps fs.ErrNotExist.
func LoadOrigin(fsys vfs.FS, dataDir string) (Origin, error) {
	j, err := loadJournal(fsys, dataDir, datadir.Imported)
	if err != nil {
		return Origin{}, err
	}
	return j.Origin, nil
}

func (j *journal) path() string { return filepath.Join(j.dir, string(j.phase)) }

func (j *journal) dirs() Dirs {
	d := Dirs{Data: j.dir, Metadata: j.MetadataDir}
	for _, other := range j.Others {
		d.Others = append(d.Others, other.Path)
	}
	return d
}

func (j *journal) addedPaths() (paths []string) {
	for _, d := range j.added {
		paths = append(paths, d.Path)
	}
	return paths
}

func (j *journal) save() error {
	body, err := json.Marshal(j)
	if err != nil {
		return err
	}
	return vfs.ReplaceFileDurable(j.fs, j.path(), fmt.Appendf(nil, "%s\n%s", body, checksumLine(body)))
}

// enter durably starts a phase, or resumes it: a killed process may not have synced the name.
func (j *journal) enter(phase datadir.Phase) error {
	if from := j.path(); j.phase != phase {
		j.phase = phase
		if err := j.fs.Rename(from, j.path()); err != nil {
			return err
		}
	}
	return j.fs.SyncDir(j.dir)
}

// removeJournal removes the journal of any phase, after making the other names in the directory durable.
func removeJournal(fsys vfs.FS, dir string) error {
	phase, err := datadir.ImportPhase(fsys, dir)
	if phase == datadir.NoImport {
		return err
	}
	if err := fsys.SyncDir(dir); err != nil {
		return err
	}
	return removeAll(fsys, dir, string(phase))
}

// removeAll durably removes entries of a directory.
func removeAll(fsys vfs.FS, dir string, names ...string) error {
	for _, name := range names {
		if err := fsys.RemoveAll(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return fsys.SyncDir(dir)
}
