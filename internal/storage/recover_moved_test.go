package storage

import (
	"errors"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestADefectInAMovedLogIsNoTornWrite(t *testing.T) {
	for name, defect := range map[string]func(*vfstest.Mem) error{
		"flipped bit":        func(m *vfstest.Mem) error { return overwrite(m, at(1, logSuffix), func(p []byte) { p[30] ^= 1 }) },
		"lost inner segment": func(m *vfstest.Mem) error { return m.Remove(at(1, logSuffix)) },
	} {
		for _, clean := range []bool{false, true} {
			fsys := abortedSegments(t)
			nothingKnown(t, fsys)
			if err := errors.Join(defect(fsys), vfs.ReplaceFile(fsys, RecoveryPointPath(dataDir), new(checkpoint).encode(nil))); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				d := memDirectory(t, fsys, func(o *DirectoryOptions) { o.Clean = clean })
				kept, _ := vfs.Exists(fsys, at(3, logSuffix))
				if err := d.Log("orders", 0).Err(); !errors.Is(err, ErrCorrupt) || !kept {
					t.Errorf("%s, clean shutdown %t: the last segment exists: %t, error %v", name, clean, kept, err)
				}
				fsys = fsys.Kill()
			}
		}
	}
}
