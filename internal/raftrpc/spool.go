package raftrpc

import (
	"fmt"
	"hash/crc32"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// spools manages the files into which snapshots are received. When a transfer breaks, its file is parked, so
// that the same leader can resume sending the same snapshot. The file is removed when another snapshot arrives.
// New removes the files that an earlier process left behind.
type spools struct {
	fs  vfs.FS
	dir string

	mu     sync.Mutex
	parked *spool // of a broken transfer; no receiver uses it
	count  int    // files created so far, for unique names
}

// spoolKey identifies a snapshot, so that a broken transfer can continue. If the content differed nevertheless, the
// checksum at the end of the transfer would show it.
type spoolKey struct {
	leader            int32
	index, term, size int64
}

// spool is a file that belongs to one receiver at a time.
type spool struct {
	key  spoolKey
	path string
	file vfs.File
	size int64
	crc  uint32
}

func newSpools(o Options) (*spools, error) {
	if err := o.FS.RemoveAll(o.Spool); err != nil {
		return nil, err
	}
	return &spools{fs: o.FS, dir: o.Spool}, nil
}

// take returns the spool for a snapshot: the parked one if it has the same key, else a new one.
func (s *spools) take(leader int32, r *raft.InstallSnapshotRequest) (*spool, error) {
	k := spoolKey{leader, int64(r.LastLogIndex), int64(r.LastLogTerm), r.Size}
	s.mu.Lock()
	old := s.parked
	s.parked = nil
	s.count++
	path := filepath.Join(s.dir, fmt.Sprintf("%d-%d-%d.%d", leader, r.LastLogTerm, r.LastLogIndex, s.count))
	s.mu.Unlock()
	if old != nil {
		if old.key == k {
			return old, nil
		}
		s.drop(old)
	}
	if err := s.fs.MkdirAll(s.dir); err != nil {
		return nil, err
	}
	f, err := s.fs.Create(path)
	if err != nil {
		return nil, err
	}
	return &spool{key: k, path: path, file: f}, nil
}

// park keeps a spool for the next attempt of the transfer.
func (s *spools) park(sp *spool) {
	s.mu.Lock()
	old := s.parked
	s.parked = sp
	s.mu.Unlock()
	if old != nil {
		s.drop(old)
	}
}

// drop removes a spool. If that fails, New removes the file at the next start.
func (s *spools) drop(sp *spool) {
	_ = sp.file.Close()
	_ = s.fs.Remove(sp.path)
}

// write appends to the spool.
func (sp *spool) write(p []byte) error {
	n, err := sp.file.WriteAt(p, sp.size)
	sp.crc = crc32.Update(sp.crc, castagnoli, p[:n])
	sp.size += int64(n)
	return err
}
