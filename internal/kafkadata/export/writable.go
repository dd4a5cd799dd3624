package export

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// replacedFiles are the files that the conversion writes to a data directory without removing them first.
var replacedFiles = []string{
	metaName, manifestName, snapshotName, cleanShutdownName,
	"log-start-offset-checkpoint", "recovery-point-offset-checkpoint", "replication-offset-checkpoint", "cleaner-offset-checkpoint",
}

// checkWritable blocks a conversion that permissions or mounts would stop halfway. It reports the first obstacle in each
// directory, because the others usually have the same remedy.
func (n *Node) checkWritable(r *report) {
	blockOn := func(dir string, err error) {
		if err != nil {
			r.block(dir, err.Error(), kafkadata.ProbeRemedy(err))
		}
	}
	for _, dir := range n.dirs.Chronik() {
		blockOn(dir, n.probeDataDir(dir))
	}
	if !n.dirs.Separate() {
		return
	}
	existing, missing := n.metadataAncestors()
	err := kafkadata.ProbeDir(n.fs, existing)
	if missing == "" {
		blockOn(existing, cmp.Or(err, n.probeRemoval(existing, isReplacedMetadata), kafkadata.ProbeReplace(n.fs, existing, metaName)))
	} else if err != nil { // the parent may be a system directory, which must keep its owner
		r.block(n.dirs.Metadata, "it cannot be created: "+err.Error(), "create or mount it for this user, or choose another metadata.log.dir")
	}
}

func (n *Node) probeDataDir(dir string) error {
	stale := map[string]bool{}
	err := cmp.Or(kafkadata.ProbeDir(n.fs, dir), kafkadata.ProbeReplace(n.fs, dir, replacedFiles...))
	for _, l := range n.logsIn(dir) {
		if n.isStale(l.ID) {
			stale[l.ID.String()] = true
		} else if l.Err == nil { // checkLogs reports the others
			err = cmp.Or(err, kafkadata.ProbeLog(n.fs, n.logPath(l.ID)))
		}
	}
	// Setting a log aside needs the same permissions as removing it.
	return cmp.Or(err, n.probeRemoval(dir, func(name string) bool { return isObsolete(name) || stale[name] || strayLog.MatchString(name) }))
}

// isReplacedMetadata is isObsolete for a separate metadata directory.
func isReplacedMetadata(name string) bool {
	return name == metadataTopic+"-0" || name == datadir.OriginalName
}

func (n *Node) probeRemoval(dir string, removes func(name string) bool) error {
	entries, err := n.fs.ReadDir(dir)
	var removed []vfs.FileInfo
	for _, e := range entries {
		if removes(e.Name) {
			removed = append(removed, e)
		}
	}
	return cmp.Or(err, kafkadata.ProbeRemoval(n.fs, dir, removed))
}

// metadataAncestors returns the deepest directory on the path of the metadata directory that exists, and the first one
// that the conversion creates, if any.
func (n *Node) metadataAncestors() (existing, missing string) {
	for existing = filepath.Clean(n.dirs.Metadata); ; existing, missing = filepath.Dir(existing), existing {
		_, err := n.fs.Stat(existing)
		if !errors.Is(err, fs.ErrNotExist) || existing == missing {
			return existing, missing
		}
	}
}
