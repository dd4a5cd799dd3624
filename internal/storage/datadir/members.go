package datadir

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// MembersName is the file in the metadata directory that lists the directories of a node that has several. It
// distinguishes a disk that is missing from one that is new.
const MembersName = "log-directories"

const (
	membersTitle = "version=1\n"
	memberFormat = "%s %q %q\n"
)

// Member is a directory that a node has used.
type Member struct {
	ID   [16]byte
	Path string // absolute; where the directory was seen last
	// MountPoint is where the file system of Path was mounted.
	MountPoint string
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
		if _, err := fmt.Sscanf(line, memberFormat, &id, &m.Path, &m.MountPoint); err != nil {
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
	}
	if err := vfs.ReplaceFileDurable(fsys, filepath.Join(metadataDir, MembersName), append(p, checksumLine(p)...)); err != nil {
		return fmt.Errorf("write the list of data directories: %w", err)
	}
	return nil
}

func checksumLine(body []byte) string {
	return fmt.Sprintf("crc32c=%08x\n", crc32.Checksum(body, castagnoli))
}
