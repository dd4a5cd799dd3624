package logdirs

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

const permissionAdvice = "make the directory and its files writable for the node's user"

// advice returns the remedy for a path without a usable directory.
func (s *slot) advice() string {
	switch cause := s.cause(); {
	case s.m.controllerOnly(): // the commands for disks apply only to brokers
		return "a dedicated controller does not need this directory, so repair or mount its disk, or remove the path from log.dirs"
	case errors.Is(cause, errNoLevel):
		return "upgrade all nodes, then run 'chronik-server cluster upgrade'"
	case errors.Is(cause, ErrBeforeRecovery):
		return fmt.Sprintf("mount the disk that the node has used since the recovery; if there is none, move the directory's files away, "+
			"and run 'chronik-server node replace-disk %d %s'", s.m.node, text.ShellWord(datadir.Absolute(s.path)))
	case errors.Is(cause, errForeign), errors.Is(cause, errOlderMetadata):
		return "mount the right disk"
	case errors.Is(cause, errOpenTwice):
		return "one is a copy of the other or a link to it, so mount the right disk, or remove one of the two paths from log.dirs; " +
			"the node cannot restart with both"
	case errors.Is(cause, vfs.ErrLocked):
		return "if that is this node, another path of log.dirs leads to the same directory, so remove one of them"
	case errors.Is(cause, errCovered):
		return fmt.Sprintf("stop the node, unmount that disk, move the files onto it, and mount it again; if they are lost, run "+
			"'chronik-server node replace-disk %d %s'", s.m.node, text.ShellWord(datadir.Absolute(s.path)))
	case errors.Is(cause, fs.ErrPermission):
		return permissionAdvice
	case errors.Is(cause, datadir.ErrIdentity) && len(s.m.members.missingAt(s.path)) == 0:
		return "a new directory must be empty; if you have moved logs into it, move them back while the node is stopped"
	case errors.Is(cause, errEmpty) && !s.m.Missing(s.path):
		return "mount its disk, or remove the path from log.dirs; a restart would create the directory without that disk"
	case s.disk.Load() == nil && len(s.m.members.missingAt(s.path)) == 0:
		return "check the disk and the permissions of the directory"
	}
	return fmt.Sprintf("repair or mount the disk, and it returns by itself; after mounting an empty one, run 'chronik-server node replace-disk %d %s'",
		s.m.node, text.ShellWord(datadir.Absolute(s.path)))
}
