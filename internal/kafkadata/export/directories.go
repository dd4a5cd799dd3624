package export

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// OfflineRemedy is the remedy for a directory that an export cannot read.
const OfflineRemedy = "mount its disk, or give it up with 'chronik-server node replace-disk' or 'node drain --dir' and remove it from log.dirs; then " + restartRemedy

// Secondary is a directory other than the metadata directory. It keeps its ID in Kafka, so a repeated export finds it
// at any path.
type Secondary struct {
	ID   kraft.UUID
	Logs []string
	// Sequence comes from its datadir.Extent. It distinguishes the directory from older copies, which have the same ID.
	Sequence int64 `json:",omitempty"`
}

// Home returns the node's metadata directory. After an export, only the manifest shows which that was.
func Home(fsys vfs.FS, dirs kafkadata.Dirs) (string, error) {
	if datadir.IsKafka(fsys, dirs.Data) {
		for _, dir := range dirs.All() {
			found, err := vfs.Exists(fsys, filepath.Join(dir, manifestName))
			if err != nil {
				return "", fmt.Errorf("cannot look for an earlier export: %w; check the directory's disk and permissions", err)
			}
			if found {
				return dir, nil
			}
		}
	}
	return dirs.Data, nil
}

// home returns the directory that has a log.
func (n *Node) home(id storage.LogID) string { return cmp.Or(n.homes[id.String()], n.dirs.Data) }

func (n *Node) logPath(id storage.LogID) string { return filepath.Join(n.home(id), id.String()) }

func (n *Node) logsIn(dir string) []storage.ClosedLog {
	return slices.DeleteFunc(slices.Clone(n.Logs), func(l storage.ClosedLog) bool { return n.home(l.ID) != dir })
}

// CheckSwappedMetadata returns an error if one of the node's log directories is at the path of a separate metadata.log.dir. A running
// node follows such a swap. The export does not, because Kafka would find neither the metadata nor those logs with these settings.
func (n *Node) CheckSwappedMetadata(c *config.Config) error {
	path := c.MetadataDir
	if n.dirs.Separate() {
		path = n.dirs.Metadata
	}
	if slices.ContainsFunc(n.dirs.Chronik(), func(dir string) bool { return datadir.SamePath(dir, path) }) {
		return nil
	}
	meta, err := datadir.LoadMeta(n.fs, path)
	own := err == nil && meta.Secondary() && meta.Owner == n.Directory
	if !own {
		return nil // Check reports an unreadable or foreign directory if the export needs it
	}
	if n.dirs.MetadataOnly || len(n.logsIn(n.dirs.Data)) > 0 { // swapped settings would omit a directory with logs
		return fmt.Errorf("metadata.log.dir (%s) is a log directory of this node, and %s has the metadata; add %[1]s to log.dirs, and "+
			"set metadata.log.dir=%[2]s, for this command and for Kafka", path, n.dirs.Data)
	}
	return fmt.Errorf("metadata.log.dir (%s) has swapped its mount point with %s, which now has the metadata; swap the mounts back, or "+
		"set log.dirs=%s and metadata.log.dir=%[2]s for this command and for Kafka", path, n.dirs.Data,
		strings.Join(append([]string{path}, n.dirs.Others...), ","))
}

// readOthers adds the logs of the secondary directories. Each must have been online at the node's shutdown.
func (n *Node) readOthers() error {
	n.homes = map[string]string{}
	found := map[string]string{}
	for _, l := range n.Logs {
		found[l.ID.String()] = n.dirs.Data
	}
	for _, dir := range n.dirs.Others {
		meta, err := datadir.LoadMeta(n.fs, dir)
		if err != nil {
			return fmt.Errorf("the data directory %s is offline: %w; %s", dir, err, OfflineRemedy)
		}
		if meta.Owner != n.Directory {
			return fmt.Errorf("%s does not belong to this node; mount the right disk, or remove the path from log.dirs", dir)
		}
		if epoch, clean, err := datadir.LoadCleanShutdown(n.fs, dir); err != nil || !clean || epoch != n.BrokerEpoch {
			return cmp.Or(err, fmt.Errorf("the data directory %s was offline when the node shut down; %s", dir, restartRemedy))
		}
		logs, err := storage.ReadClosedLogs(n.fs, dir)
		if err != nil {
			return fmt.Errorf("%w; %s", err, restartRemedy)
		}
		extent, err := datadir.LoadExtent(n.fs, dir, meta.DirectoryID)
		if err != nil {
			return err
		}
		other := Secondary{ID: meta.DirectoryID, Sequence: extent.Sequence}
		for _, l := range logs {
			name := l.ID.String()
			if found[name] != "" { // Kafka does not start with both
				return fmt.Errorf("log %s is in both %s and %s, because its move was interrupted; %s", name, found[name], dir, restartRemedy)
			}
			found[name], n.homes[name], other.Logs = dir, dir, append(other.Logs, name)
		}
		n.Logs, n.Others = append(n.Logs, logs...), append(n.Others, other)
	}
	return nil
}

// locateOthers puts the configured paths in the order of the manifest.
func (n *Node) locateOthers() error {
	rest := slices.Clone(n.dirs.Others)
	n.dirs.Others, n.homes = nil, map[string]string{}
	for _, other := range n.Others {
		at := slices.IndexFunc(rest, func(dir string) bool {
			p, _ := vfs.ReadFile(n.fs, filepath.Join(dir, metaName))
			return hasDirectoryID(p, other.ID)
		})
		if at < 0 {
			return fmt.Errorf("cannot resume the export without the data directory with directory.id=%s; mount it, and pass the node's log.dirs", other.ID)
		}
		extent, err := datadir.LoadExtent(n.fs, rest[at], other.ID) // zero once the conversion has removed it
		if err != nil {
			return err
		}
		if extent.Sequence > 0 && extent.Sequence < other.Sequence {
			return fmt.Errorf("cannot resume the export with %s: it started on another copy of that directory, which has later records; "+
				"mount that disk, and list it in log.dirs", rest[at])
		}
		err = n.checkUnusedByKafka(rest[at])
		if err != nil {
			return err
		}
		for _, name := range other.Logs {
			n.homes[name] = rest[at]
		}
		n.dirs.Others = append(n.dirs.Others, rest[at])
		rest = slices.Delete(rest, at, at+1)
	}
	if len(rest) > 0 {
		return fmt.Errorf("%s was not part of the earlier export; remove it from log.dirs", rest[0])
	}
	return nil
}

// checkUnusedByKafka returns an error if Kafka has run on an exported directory, which an older copy of the metadata directory
// does not show. A repeated export would reset Kafka's checkpoints, and deleted records would return.
func (n *Node) checkUnusedByKafka(dir string) error {
	if !datadir.IsKafka(n.fs, dir) {
		return nil
	}
	marker, err := vfs.ReadFile(n.fs, filepath.Join(dir, cleanShutdownName))
	if errors.Is(err, fs.ErrNotExist) || err == nil && !bytes.Equal(marker, n.cleanShutdown()) {
		return fmt.Errorf("cannot repeat the export: Kafka has run on %s, but not with the metadata in %s, which may be an older copy; "+
			"start Kafka on the current directories", dir, n.dirs.Metadata)
	}
	return err
}

func hasDirectoryID(properties []byte, id kraft.UUID) bool {
	return regexp.MustCompile(`(?m)^directory\.id=` + id.String() + `$`).Match(properties)
}

// checkDirectories requires the directories that the metadata names for this node's replicas. Kafka cannot tell a
// directory that was left out from one that never existed, and would take an obsolete copy for the log.
func (n *Node) checkDirectories(r *report, image *kraft.Image) {
	paths := map[kraft.UUID]string{n.Directory: n.dirs.Data}
	for i, other := range n.Others {
		paths[other.ID] = n.dirs.Others[i]
	}
	members, _ := datadir.LoadMembers(n.fs, n.dirs.Data) // only the first run has the file
	for _, m := range members {
		if paths[m.ID] == "" && n.usesDirectory(image, m.ID) {
			r.block(m.Path, "the directory has replicas of this node, but is not in log.dirs", "list it; if it is offline, "+OfflineRemedy)
		}
	}
	if n.dirs.MetadataOnly && len(n.logsIn(n.dirs.Data)) > 0 {
		r.block(n.dirs.Data, "it has logs, which Kafka would not load", "add it to log.dirs")
	}
	for _, l := range n.Logs {
		p := image.Topics[l.ID.TopicID].Partitions[l.ID.Partition]
		if dir := n.assigned(p); len(n.Others) > 0 && slices.Contains(p.ISR, n.ID) && !metadata.ReservedID(dir) && paths[dir] != n.home(l.ID) {
			r.block("log "+l.ID.String(), "the copy in "+n.home(l.ID)+" is not the one that the metadata names", restartRemedy)
		}
	}
}

// checkNesting covers a metadata directory that the conversion would create, which checkDataDir cannot find.
func (n *Node) checkNesting(r *report, image *kraft.Image) {
	if _, isBroker := image.Brokers[n.ID]; !isBroker || !n.dirs.Separate() {
		return
	}
	for _, dir := range n.dirs.Chronik() {
		if strings.HasPrefix(datadir.Absolute(n.dirs.Metadata), datadir.Absolute(dir)+string(filepath.Separator)) {
			r.block(n.dirs.Metadata, "it is inside the log directory "+dir+", and Kafka does not start beside other directories",
				"choose another metadata.log.dir, or remove that setting")
		}
	}
}

// assigned returns the directory of this node's replica, or zero.
func (n *Node) assigned(p kraft.Partition) kraft.UUID {
	if i := slices.Index(p.Replicas, n.ID); i >= 0 && i < len(p.Directories) {
		return p.Directories[i]
	}
	return kraft.UUID{}
}

func (n *Node) usesDirectory(image *kraft.Image, id kraft.UUID) bool {
	for _, topic := range image.Topics {
		for _, p := range topic.Partitions {
			if n.assigned(p) == id {
				return true
			}
		}
	}
	return false
}

// CheckPaths reports where Kafka's metadata log is, if Kafka would look elsewhere with this configuration. It also reports several
// log directories, because the configuration from before an import omits those that were added since.
func (n *Node) CheckPaths(c *config.Config) kafkadata.Findings {
	var r report
	if len(c.LogDirs) > 1 {
		r.add(kafkadata.Changed, "log.dirs", "Kafka creates the logs of an omitted directory empty, and can truncate their other replicas",
			"check that Kafka's log.dirs lists all of "+strings.Join(c.LogDirs, ", "))
	}
	if !n.dirs.Separate() && !datadir.SamePath(n.dirs.Data, c.MetadataDir) {
		r.changedDefault("the metadata log is not in the directory that the configuration implies", "metadata.log.dir", n.dirs.Data)
	}
	return r.findings()
}

// KafkaPaths returns the settings with which Kafka finds the exported files. Without metadata.log.dir, it would start an
// empty cluster in the first log directory, and set all logs aside.
func (n *Node) KafkaPaths(logDirs []string) string {
	paths := "log.dirs=" + strings.Join(logDirs, ",")
	if !datadir.SamePath(n.dirs.Metadata, logDirs[0]) {
		paths += " and metadata.log.dir=" + n.dirs.Metadata
	}
	return paths
}
