package kafkadata

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// Kafka's files in a data directory.
const (
	metaName           = "meta.properties"
	lockName           = ".lock"
	cleanShutdownName  = ".kafka_cleanshutdown"
	recoveryPointsName = "recovery-point-offset-checkpoint"
	logStartsName      = "log-start-offset-checkpoint"
	watermarksName     = "replication-offset-checkpoint"
	cleanPointsName    = "cleaner-offset-checkpoint"
	metadataLogName    = datadir.KafkaMetadataLog
	raftLogName        = "__raft_metadata-0" // Chronik's
)

var (
	// brokerFile matches what Kafka or Chronik creates in a data directory, except for logs, the lock and the identity.
	brokerFile = regexp.MustCompile(`^(.*-offset-checkpoint|\.kafka_cleanshutdown|bootstrap\.checkpoint|remote-log-index-cache|remote-cache|` +
		`kafka-export\.(json|snapshot)|log-directories\.[0-9a-f]{32}|` +
		`__(cluster|raft)_metadata-0.*|clean-shutdown|registration|reserve|recovery-point|trimmed-starts|flushed-offsets|` +
		`object-store\.json|schemas-lost|transactions-lost|shared\.wal.*)(\.tmp)?$`)
	retiredLog = regexp.MustCompile(`-\d+\.[0-9a-f]{32}-(delete|stray|future)$`)
	futureLog  = regexp.MustCompile(`^(.+-\d+)\.[0-9a-f]{32}-future$`)
	logFile    = regexp.MustCompile(`^(\d{20}\.|partition\.metadata|(leader-epoch|txnindex)-checkpoint|incomplete$)`)
)

// Dirs are the directories of a Kafka node.
type Dirs struct {
	// Data is Chronik's metadata directory, which has the journal. It has Kafka's metadata log unless Metadata is separate.
	Data         string
	MetadataOnly bool     // Data is not among log.dirs
	Metadata     string   // Kafka's metadata.log.dir; may be empty if that is Data
	Others       []string // the rest of log.dirs
}

// All returns Data, Metadata if it is separate, and Others.
func (d Dirs) All() []string {
	if d.Separate() {
		return append([]string{d.Data, d.Metadata}, d.Others...)
	}
	return d.Chronik()
}

// Chronik returns the directories that Chronik runs on: Data, and then Others.
func (d Dirs) Chronik() []string { return append([]string{d.Data}, d.Others...) }

// Separate reports whether Kafka's metadata log has a directory that Chronik does not use.
func (d Dirs) Separate() bool { return d.Metadata != "" && !datadir.SamePath(d.Data, d.Metadata) }

// State is what a node's directories hold.
type State int

// The states.
const (
	Other     State = iota // nothing, or Chronik's data without originals
	Kafka                  // Kafka can start
	Importing              // an import was interrupted
	Imported               // Chronik can start, and the import can be undone
	Undoing                // an undo was interrupted
)

// Detect returns the state of a node's directories.
func Detect(fsys vfs.FS, d Dirs) (State, error) {
	if datadir.IsKafka(fsys, d.Data) {
		return Kafka, nil // any journal is obsolete, because Kafka may have run since
	}
	phase, err := datadir.ImportPhase(fsys, d.Data)
	switch phase {
	case datadir.Moving, datadir.Converting:
		return Importing, nil
	case datadir.Imported:
		return Imported, nil
	case datadir.Discarding, datadir.Restoring:
		return Undoing, nil
	}
	if err == nil && d.Metadata != "" && datadir.IsKafka(fsys, d.Metadata) {
		if _, err := datadir.LoadMeta(fsys, d.Data); errors.Is(err, datadir.ErrNoMeta) {
			return Kafka, nil // the data volume is missing, which Check reports
		}
	}
	return Other, err
}

// isClaimed reports whether a directory has Chronik's identity.
func isClaimed(fsys vfs.FS, dir string) bool {
	_, err := datadir.LoadMeta(fsys, dir)
	return err == nil
}

// CheckDataMounted returns an error if d.Data is empty although the separate metadata directory shows an unfinished import.
// A single node would start a new cluster there.
func CheckDataMounted(fsys vfs.FS, d Dirs) error {
	_, err := datadir.LoadMeta(fsys, d.Data)
	if !errors.Is(err, datadir.ErrNoMeta) || !d.Separate() || !isClaimed(fsys, d.Metadata) {
		return nil
	}
	err = statMetadataLog(fsys, d)
	if err != nil {
		return ignoreMissing(err)
	}
	return fmt.Errorf("%s is empty, but %s has the metadata of an import from Kafka; mount the data volume. If it is permanently lost, "+
		"rejoin the other nodes with --replace-disk. If no other controller remains, remove kafka.import, "+
		"and restore a backup or start a new cluster", d.Data, d.Metadata)
}

func originals(dir string) string { return filepath.Join(dir, datadir.OriginalName) }

// brokerEntries lists what a broker has created in a directory, which may be missing. Everything else, such as
// lost+found or a key store, is never moved or removed.
func brokerEntries(fsys vfs.FS, dir string) (entries []vfs.FileInfo, err error) {
	infos, err := fsys.ReadDir(dir)
	if ignoreMissing(err) != nil {
		return nil, err
	}
	for _, info := range infos {
		own := brokerFile.MatchString(info.Name) || info.IsDir && (retiredLog.MatchString(info.Name) || storage.IsMove(info.Name))
		if _, _, named := datadir.ParseLogName(info.Name); named && info.IsDir && !own {
			files, err := fsys.ReadDir(filepath.Join(dir, info.Name))
			if ignoreMissing(err) != nil {
				return nil, err
			}
			own = len(files) == 0 || slices.ContainsFunc(files, func(f vfs.FileInfo) bool { return logFile.MatchString(f.Name) })
		}
		if own {
			entries = append(entries, info)
		}
	}
	return entries, nil
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// ownerRemedy is the remedy for files that this process cannot use.
func ownerRemedy(dir string) string {
	return fmt.Sprintf("run Chronik as the user that ran Kafka, or change the owner with 'chown -R %d %s'", os.Getuid(), text.ShellWord(dir))
}

// Lock excludes Kafka and Chronik from those of the directories that exist. If a directory is Kafka's at Close, no
// trace of the lock remains.
func Lock(fsys vfs.FS, d Dirs) (io.Closer, error) {
	return LockOnline(fsys, d, "repair or mount its disk")
}

// LockOnline is Lock with the remedy for a failed disk among d.Others.
func LockOnline(fsys vfs.FS, d Dirs, remedy string) (io.Closer, error) {
	l := &locks{fs: fsys, held: map[string]io.Closer{}}
	for _, dir := range d.All() {
		name := filepath.Join(dir, lockName)
		var held io.Closer
		existed, err := vfs.Exists(fsys, name)
		if err == nil {
			held, err = fsys.Lock(name)
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
			continue
		case errors.Is(err, vfs.ErrLocked):
			err = lockedError(dir)
		case errors.Is(err, fs.ErrPermission):
			err = fmt.Errorf("%w; %s", err, ownerRemedy(dir))
		case errors.Is(err, syscall.EROFS):
			err = fmt.Errorf("%w; under systemd, add %s to ReadWritePaths= with 'systemctl edit chronik'; otherwise mount it writable", err, dir)
		case err != nil && slices.Contains(d.Others, dir):
			err = fmt.Errorf("the data directory %s is offline: %w; %s", dir, err, remedy)
		}
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
		l.held[dir] = held
		if !existed {
			_ = writeFile(fsys, name, []byte("chronik\n")) // Kafka's own lock file is empty
		}
	}
	return l, nil
}

type lockedError string

func (e lockedError) Error() string {
	return fmt.Sprintf("the directory %s is in use; stop the Kafka or Chronik process that uses it", string(e))
}

func (lockedError) Unwrap() error { return vfs.ErrLocked }

type locks struct {
	fs   vfs.FS
	held map[string]io.Closer
}

func (l *locks) Close() (err error) {
	for dir, held := range l.held {
		name := filepath.Join(dir, lockName)
		if info, _ := l.fs.Stat(name); info.Size > 0 && datadir.IsKafka(l.fs, dir) {
			err = errors.Join(err, l.fs.Remove(name))
		}
		err = errors.Join(err, held.Close())
	}
	return err
}

// writeFile creates a file without syncing it.
func writeFile(fsys vfs.FS, name string, p []byte) error {
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(p, 0)
	return errors.Join(err, f.Close())
}

// examples abbreviates a list of names.
func examples(names []string) string {
	const shown = 5
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}
