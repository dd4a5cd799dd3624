package datadir

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// MembersName is the file in the metadata directory that lists the directories of a node that has several. It
// distinguishes a disk that is missing from one that is new.
const MembersName = "log-directories"

const (
	membersTitle = "version=1\n"
	memberFormat = "%s %q %q"
)

// Member is a directory that a node has used.
type Member struct {
	ID   [16]byte
	Path string // absolute; where the directory was seen last
	// MountPoint is where the file system of Path was mounted.
	MountPoint string
	// ClusterID is the last one that the node has written to a secondary directory, or empty if that is unknown.
	ClusterID string
	// FormerPath is where the directory was before its path changed, as long as the settings may name it by that path.
	FormerPath string
}

// LoadMembers reads the list of a node's directories, which is empty if the node has never had several.
func LoadMembers(fsys vfs.FS, metadataDir string) (members []Member, err error) {
	path := filepath.Join(metadataDir, MembersName)
	p, err := vfs.ReadFile(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read the list of data directories: %w", err)
	}
	corrupt := fmt.Errorf("%w: %s is corrupt; mount all of the node's disks, and delete the file", ErrIdentity, path)
	end := strings.LastIndex(string(p), "crc32c=")
	if end < 0 || string(p[end:]) != checksumLine(p[:end]) {
		return nil, corrupt
	}
	body, ok := strings.CutPrefix(string(p[:end]), membersTitle)
	if !ok {
		return nil, corrupt
	}
	for line := range strings.Lines(body) {
		var m Member
		var id string
		if n, _ := fmt.Sscanf(line, memberFormat+" %q %q", &id, &m.Path, &m.MountPoint, &m.ClusterID, &m.FormerPath); n < 3 { // the rest is optional
			return nil, corrupt
		}
		if m.ID, err = decodeID(id); err != nil {
			return nil, corrupt
		}
		members = append(members, m)
	}
	return members, nil
}

// SaveMembers durably writes the list of a node's directories.
func SaveMembers(fsys vfs.FS, metadataDir string, members []Member) error {
	p := []byte(membersTitle)
	for _, m := range members {
		p = fmt.Appendf(p, memberFormat, encodeID(m.ID), m.Path, m.MountPoint)
		if m.ClusterID != "" || m.FormerPath != "" {
			p = fmt.Appendf(p, " %q", m.ClusterID)
		}
		if m.FormerPath != "" {
			p = fmt.Appendf(p, " %q", m.FormerPath)
		}
		p = append(p, '\n')
	}
	if err := vfs.ReplaceFileDurable(fsys, filepath.Join(metadataDir, MembersName), append(p, checksumLine(p)...)); err != nil {
		return fmt.Errorf("write the list of data directories: %w", err)
	}
	return nil
}

func checksumLine(body []byte) string {
	return fmt.Sprintf("crc32c=%08x\n", crc32.Checksum(body, castagnoli))
}

// CheckForked returns an error if a secondary directory of a forked node is the original's, and not a copy of it. meta is the
// identity of the directory at path, and has a cluster ID from before the fork.
func CheckForked(fsys vfs.FS, metadataDir, path string, meta *Meta) error {
	members, err := LoadMembers(fsys, metadataDir)
	if err != nil {
		return err
	}
	for _, m := range members {
		switch {
		case m.ID == meta.DirectoryID && m.ClusterID != "" && m.ClusterID != meta.ClusterID:
			return fmt.Errorf("it belongs to cluster %s, from which this cluster was forked, and this node has since used a copy of it", meta.ClusterID)
		case m.ID == meta.Owner && uses(fsys, m.Path, path, meta):
			return fmt.Errorf("it belongs to the node in %s, from which this cluster was forked, so this node needs a copy at another path", m.Path)
		}
	}
	return nil
}

// uses reports whether a metadata directory has the cluster of a secondary directory, and lists that directory at a path.
func uses(fsys vfs.FS, metadataDir, path string, secondary *Meta) bool {
	owner, err := LoadMeta(fsys, metadataDir)
	if err != nil || owner.DirectoryID != secondary.Owner || owner.ClusterID != secondary.ClusterID {
		return false
	}
	members, _ := LoadMembers(fsys, metadataDir) // an unreadable list proves nothing
	return slices.ContainsFunc(members, func(m Member) bool { return m.ID == secondary.DirectoryID && SamePath(m.Path, path) })
}
