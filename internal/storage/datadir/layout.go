package datadir

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Layout is what the configured directories of a node contain. Directories are recognized by their
// meta.properties, so the order of the paths does not matter.
type Layout struct {
	// Metadata is the directory with the node's identity and metadata log, or the one that will get them.
	Metadata string
	// Found has the identities that could be read, by path.
	Found map[string]*Meta
}

// Secondaries returns the paths of the directories that hold only logs, in sorted order.
func (y Layout) Secondaries() (paths []string) {
	for path, m := range y.Found {
		if m.Secondary() {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// Survey reads the identities of a node's directories: metadata.log.dir, which may be one of log.dirs, and log.dirs. It
// skips a directory that cannot be read within the timeout. It reads nothing if there is only one path.
func Survey(fsys vfs.FS, metadataDir string, logDirs []string, timeout time.Duration) (Layout, error) {
	y := Layout{Metadata: logDirs[0], Found: map[string]*Meta{}}
	if err := checkDistinct(logDirs); err != nil {
		return y, err
	}
	paths := slices.Clone(logDirs)
	listed := slices.IndexFunc(paths, func(p string) bool { return SamePath(p, metadataDir) })
	if listed < 0 {
		paths = slices.Insert(paths, 0, metadataDir)
	} else {
		paths[0], paths[listed] = paths[listed], paths[0]
	}
	if len(paths) == 1 {
		return y, nil
	}
	var primaries, candidates []string
	for i, s := range surveyAll(fsys, paths, timeout) {
		path := paths[i]
		switch {
		case s.meta == nil && (listed >= 0 || i > 0 || !s.ofKafka):
			candidates = append(candidates, path)
		case s.meta == nil: // an import leaves Kafka's separate metadata directory to Kafka
		case !s.meta.Secondary():
			primaries = append(primaries, path)
			fallthrough
		default:
			for other, m := range y.Found {
				if m.DirectoryID == s.meta.DirectoryID {
					return y, fmt.Errorf("%w: %s and %s have the same directory.id; one is a copy of the other or a link to it, so remove one from log.dirs", ErrIdentity, other, path)
				}
			}
			y.Found[path] = s.meta
		}
	}
	switch {
	case len(primaries) > 1:
		return y, fmt.Errorf("%w: each of %s has the identity of a node; keep the one that this node used last, and remove or empty the others",
			ErrIdentity, strings.Join(primaries, " and "))
	case len(primaries)+len(candidates) == 0:
		return y, fmt.Errorf("%w: none of %s has the node's metadata; add the directory that has it to log.dirs, or set metadata.log.dir",
			ErrIdentity, strings.Join(paths, ", "))
	}
	y.Metadata = slices.Concat(primaries, candidates)[0]
	return y, nil
}

// surveyed is the result of reading one directory.
type surveyed struct {
	meta    *Meta // nil if there is none, or if it cannot be read
	ofKafka bool  // Kafka uses the directory, or did so before an import
}

// surveyAll reads the directories concurrently. The goroutine of a stalled disk ends when that disk responds.
func surveyAll(fsys vfs.FS, paths []string, timeout time.Duration) []surveyed {
	type result struct {
		surveyed
		index int
	}
	results := make(chan result, len(paths))
	for i, path := range paths {
		go func() {
			meta, err := LoadMeta(fsys, path)
			imported, _ := vfs.Exists(fsys, filepath.Join(path, OriginalName))
			results <- result{surveyed{meta, imported || IsKafka(fsys, path) || errors.Is(err, ErrExporting)}, i}
		}()
	}
	all := make([]surveyed, len(paths))
	expired := time.NewTimer(timeout)
	defer expired.Stop()
	for range paths {
		select {
		case r := <-results:
			all[r.index] = r.surveyed
		case <-expired.C:
			return all
		}
	}
	return all
}

func checkDistinct(logDirs []string) error {
	for i, a := range logDirs {
		for _, b := range logDirs[:i] {
			if SamePath(a, b) {
				return fmt.Errorf("%w: log.dirs lists %s twice", ErrIdentity, a)
			}
		}
	}
	return nil
}

// Absolute returns the form of a path that is shown to clients, and by which paths are compared.
func Absolute(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		return absolute
	}
	return filepath.Clean(path)
}

// SamePath reports whether two paths are spellings of the same one. It does not resolve links.
func SamePath(a, b string) bool { return Absolute(a) == Absolute(b) }
