package kafkadata

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// otherDir is an imported directory other than the one with the journal.
type otherDir struct {
	Path string   `json:"path"` // at the import, until locate has found it
	ID   [16]byte `json:"id"`   // Chronik's
}

// claimOthers makes the other directories secondaries of the node. As members, they are never mistaken for new disks.
func (j *journal) claimOthers(owner *datadir.Meta) error {
	if len(j.Others) == 0 {
		return nil
	}
	members := []datadir.Member{{ID: owner.DirectoryID, Path: datadir.Absolute(j.dir)}}
	for _, other := range j.Others {
		meta := &datadir.Meta{NodeID: owner.NodeID, ClusterID: j.Origin.ClusterID, DirectoryID: other.ID, Owner: owner.DirectoryID}
		if err := datadir.SaveMeta(j.fs, other.Path, meta); err != nil {
			return err
		}
		members = append(members, datadir.Member{ID: other.ID, Path: datadir.Absolute(other.Path)})
	}
	return datadir.SaveMembers(j.fs, j.dir, members)
}

// locate finds the other directories among paths, whose order and mount points may have changed, and returns the
// remaining paths. A directory has Kafka's identity only while all of Kafka's files are in place, so it does not matter
// that two identities can be equal before Kafka 3.7.
func (j *journal) locate(paths []string) (rest []string, err error) {
	rest = slices.Clone(paths)
	identities := j.Identities[len(j.Identities)-len(j.Others):]
	for i, other := range j.Others {
		at := slices.IndexFunc(rest, func(path string) bool {
			meta, err := datadir.LoadMeta(j.fs, path)
			return err == nil && meta.DirectoryID == other.ID
		})
		if at < 0 {
			at = slices.IndexFunc(rest, func(path string) bool {
				if _, err := datadir.LoadMeta(j.fs, path); errors.Is(err, datadir.ErrIdentity) && !datadir.IsKafka(j.fs, path) {
					path = originals(path) // Chronik's identity is corrupt, but the copy of Kafka's may be intact
				}
				content, _ := vfs.ReadFile(j.fs, filepath.Join(path, metaName))
				return bytes.Equal(content, identities[i])
			})
		}
		if at < 0 {
			return nil, fmt.Errorf("the directory that was imported at %s is missing, unreadable or replaced", other.Path)
		}
		j.Others[i].Path, j.moved = rest[at], j.moved || !datadir.SamePath(other.Path, rest[at])
		rest = slices.Delete(rest, at, at+1)
	}
	return rest, nil
}

// isMetadataDir reports whether path has the identity of the separate metadata directory, at any step of an import or undo.
func (j *journal) isMetadataDir(path string) bool {
	for _, dir := range []string{path, originals(path)} {
		content, err := vfs.ReadFile(j.fs, filepath.Join(dir, metaName))
		if err == nil && bytes.Equal(content, j.Identities[1]) {
			return true
		}
	}
	if importedTogether(j.fs, Dirs{Data: j.dir, Metadata: path}) {
		return true
	}
	meta, err := datadir.LoadMeta(j.fs, path) // a resumed import replaces the ID in one directory after the other
	return err == nil && meta.Guarded && meta.ClusterID == "" && meta.NodeID == j.Origin.NodeID
}

// candidates returns the paths at which a secondary directory may be, starting with the configured ones. The paths of the
// import come last, because an obsolete copy may remain there.
func (j *journal) candidates(configured []string, members []datadir.Member) (paths []string) {
	if j.checkNotCopied(members) != nil {
		return configured
	}
	all := slices.Clone(configured)
	for _, m := range members {
		all = append(all, m.Path)
	}
	for _, path := range append(all, j.dirs().Others...) {
		if !slices.ContainsFunc(paths, func(p string) bool { return datadir.SamePath(p, path) }) {
			paths = append(paths, path)
		}
	}
	return paths
}

// ownID returns the ID of the journal's directory, or zero if it is unknown.
func (j *journal) ownID(members []datadir.Member) (id [16]byte) {
	meta, err := datadir.LoadMeta(j.fs, j.dir)
	if err == nil {
		return meta.DirectoryID
	}
	if len(members) > 0 { // the metadata directory is always the first
		return members[0].ID
	}
	return id
}

// secondaries returns the node's directories among paths, except the known ones, and the paths of the members that it
// has not found.
func (j *journal) secondaries(paths []string, members []datadir.Member, known []otherDir) (found []otherDir, missing []string) {
	own := j.ownID(members)
	if own == [16]byte{} {
		return nil, nil
	}
	seen := func(id [16]byte) bool {
		return id == own || slices.ContainsFunc(slices.Concat(known, found), func(d otherDir) bool { return d.ID == id })
	}
	for _, path := range paths {
		if meta, err := datadir.LoadMeta(j.fs, path); err == nil && meta.Owner == own && !seen(meta.DirectoryID) {
			found = append(found, otherDir{Path: path, ID: meta.DirectoryID})
		}
	}
	for _, m := range members {
		if !seen(m.ID) {
			missing = append(missing, m.Path)
		}
	}
	return found, missing
}

// findAll locates the imported directories, and those that the node has gained since.
func (j *journal) findAll(configured Dirs) error {
	members, err := datadir.LoadMembers(j.fs, j.dir)
	if err != nil {
		return err
	}
	if j.MetadataDir != "" && !j.dirs().Separate() {
		return fmt.Errorf("%s was metadata.log.dir at the import, but now has the logs; "+
			"pass a configuration with the current paths in log.dirs and metadata.log.dir", j.dir)
	}
	several := len(j.Others) > 0 || len(members) > 1
	if several && len(configured.Others) == 0 || j.MetadataDir != "" && !configured.Separate() {
		err = j.checkNotCopied(members)
		if err != nil {
			return err
		}
	}
	rest, err := j.locate(j.candidates(configured.Others, members))
	if err != nil {
		return fmt.Errorf("%w; mount it and pass a configuration that lists it in log.dirs, or use 'chronik-server kafka export'", err)
	}
	if j.allMoved() {
		j.added, j.missing = j.secondaries(rest, members, j.Others)
	}
	return nil
}

// rebuildOthers assumes that all secondary directories were imported. One without originals then fails the rebuild,
// because it cannot be told from one that has lost them.
func (j *journal) rebuildOthers(configured []string) error {
	members, err := datadir.LoadMembers(j.fs, j.dir)
	if err != nil {
		return err
	}
	var missing []string
	if j.Others, missing = j.secondaries(j.candidates(configured, members), members, nil); len(missing) > 0 {
		return fmt.Errorf("the data directory %s is missing", missing[0])
	}
	return nil
}
