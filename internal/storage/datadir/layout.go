package datadir

import (
	"cmp"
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
	// Unreadable has the errors of the directories that may have an identity, by path.
	Unreadable map[string]error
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
	y := Layout{Metadata: logDirs[0], Found: map[string]*Meta{}, Unreadable: map[string]error{}}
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
	if err := checkNesting(logDirs, paths); err != nil {
		return y, err
	}
	if len(paths) == 1 {
		return y, nil
	}
	var primaries, candidates []string
	strongest, homes := noClaim, logHomes{}
	all := surveyAll(fsys, paths, timeout)
	for i, s := range all {
		path, separate := paths[i], listed < 0 && i == 0
		if s.err != nil {
			y.Unreadable[path] = s.err
		}
		switch {
		case separate && s.leftToKafka(len(logDirs)):
		case separate && s.unjoined() && slices.ContainsFunc(all, surveyed.joined):
		case listed < 0 && s.guards(y.Found[metadataDir]):
			return y, fmt.Errorf("%w: %s is Kafka's metadata directory, and %s has the imported logs; swap their mount points, or their "+
				"paths in log.dirs and metadata.log.dir", ErrIdentity, path, metadataDir)
		case s.meta == nil && s.claim > strongest:
			candidates, strongest = slices.Insert(candidates, 0, path), s.claim
		case s.meta == nil:
			candidates = append(candidates, path)
		case !s.meta.Secondary():
			primaries = append(primaries, path)
			fallthrough
		default:
			for other, m := range y.Found {
				if m.DirectoryID == s.meta.DirectoryID {
					return y, fmt.Errorf("%w: %s and %s have the same directory.id; one is a copy of the other or a link to it, so remove one from log.dirs", ErrIdentity, other, path)
				}
			}
			if err := homes.add(fsys, path, s.logs); err != nil {
				return y, err
			}
			y.Found[path] = s.meta
		}
	}
	switch {
	case len(primaries) > 1:
		return y, y.severalIdentities(fsys, primaries)
	case len(primaries)+len(candidates) == 0:
		return y, fmt.Errorf("%w: none of %s has the node's metadata; add the directory that has it to log.dirs, or set metadata.log.dir",
			ErrIdentity, strings.Join(paths, ", "))
	}
	y.Metadata = slices.Concat(primaries, candidates)[0]
	return y, nil
}

// severalIdentities returns the error for more than one metadata directory. The latest one need not have the node's data: a node
// whose only disk is not mounted creates an identity in a directory that was just added.
func (y Layout) severalIdentities(fsys vfs.FS, paths []string) error {
	var described []string
	for _, path := range paths {
		described = append(described, fmt.Sprintf("%s (cluster: %s, partitions: %d)", path, cmp.Or(y.Found[path].ClusterID, "none"), CountPartitions(fsys, path)))
	}
	return fmt.Errorf("%w: each of %s has the identity of a node; keep the one of your cluster, and remove the others from the configuration; "+
		"if several belong to your cluster, keep the one that this node used last", ErrIdentity, strings.Join(described, " and "))
}

// CountPartitions returns the number of logs in a directory, without the metadata log.
func CountPartitions(fsys vfs.FS, dir string) int {
	return len(slices.DeleteFunc(LogNames(fsys, dir), func(name string) bool { return name == "__raft_metadata-0" }))
}

// surveyed is the result of reading one directory.
type surveyed struct {
	meta  *Meta // nil if there is none, or if it cannot be read
	claim claim
	logs  []string
	err   error // why the identity is unknown; nil for an empty directory, and for one with a claim
}

// leftToKafka reports whether a separate metadata.log.dir remains Kafka's, as it does after the import of a single log
// directory. The import then gives it an identity without a cluster, only to keep Kafka from starting.
func (s surveyed) leftToKafka(logDirs int) bool {
	if s.meta != nil {
		return s.meta.Guarded && s.meta.ClusterID == "" && s.claim != inConversion
	}
	return logDirs == 1 && s.claim != noClaim && s.claim != inConversion
}

// unjoined reports whether the directory has only the identity of a new node. A node that keeps its metadata in a log directory
// leaves one in its unused metadata.log.dir when it starts without its disk, although the cluster rejects that start.
func (s surveyed) unjoined() bool {
	return s.meta != nil && !s.meta.Secondary() && s.meta.ClusterID == "" && s.claim == noClaim
}

// joined reports whether the directory is the metadata directory of a cluster's member.
func (s surveyed) joined() bool {
	return s.meta != nil && !s.meta.Secondary() && s.meta.ClusterID != ""
}

// guards reports whether the directory is the one that the import of a node has left to Kafka. It has that node's directory ID.
func (s surveyed) guards(node *Meta) bool {
	return s.meta != nil && node != nil && s.meta.DirectoryID == node.DirectoryID && s.leftToKafka(1)
}

// claim ranks the directories without an identity, to choose the metadata directory among them.
type claim int

const (
	noClaim claim = iota
	kafkaLogs
	kafkaMetadata
	inConversion // it has the journal of an import, or its export was interrupted
)

func survey(fsys vfs.FS, path string) surveyed {
	meta, err := LoadMeta(fsys, path)
	phase, _ := ImportPhase(fsys, path)
	switch {
	case phase != NoImport || errors.Is(err, ErrExporting):
		return surveyed{meta: meta, claim: inConversion, logs: LogNames(fsys, path)}
	case meta != nil || !IsKafka(fsys, path):
		if errors.Is(err, ErrNoMeta) {
			err = nil
		}
		return surveyed{meta: meta, logs: LogNames(fsys, path), err: err}
	}
	if found, _ := vfs.Exists(fsys, filepath.Join(path, KafkaMetadataLog)); found {
		return surveyed{claim: kafkaMetadata}
	}
	return surveyed{claim: kafkaLogs}
}

// surveyAll reads the directories concurrently. The goroutine of a stalled disk ends when that disk responds.
func surveyAll(fsys vfs.FS, paths []string, timeout time.Duration) []surveyed {
	type result struct {
		surveyed
		index int
	}
	results := make(chan result, len(paths))
	for i, path := range paths {
		go func() { results <- result{survey(fsys, path), i} }()
	}
	all := slices.Repeat([]surveyed{{err: vfs.ErrHung}}, len(paths))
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

// checkNesting rejects a path that a log directory could mistake for a log. Creating a partition with that name would
// set the path aside, and later delete it.
func checkNesting(logDirs, paths []string) error {
	for _, outer := range logDirs {
		for _, path := range paths {
			relative, err := filepath.Rel(Absolute(outer), Absolute(path))
			name, _, _ := strings.Cut(filepath.ToSlash(relative), "/")
			if _, _, isLog := ParseLogName(name); err == nil && isLog {
				return fmt.Errorf("%w: %s is inside the data directory %s, where %s is the name of a partition's log; move or rename it",
					ErrIdentity, path, outer, name)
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
