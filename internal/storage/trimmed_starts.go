package storage

import (
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// trimmedStartsName is the file with a second copy of the start offsets that lie inside a segment. Recovery can
// rebuild the rest of a lost recovery point from the log, but without these offsets it would serve deleted records.
const trimmedStartsName = "trimmed-starts"

// trimmedStarts mirrors that file. It has the format of the recovery points, because their topic IDs keep an
// offset from applying to a later log with the same name.
type trimmedStarts struct {
	loaded *checkpoint // at startup; nil if the file was missing or corrupt

	// checkpointer.writing guards the remaining fields.
	written map[string]checkpointEntry
	unsure  bool // the file may differ from written
}

// load tolerates an unreadable file, because the next save replaces it.
func (t *trimmedStarts) load(d *Directory) {
	p, err := vfs.ReadFile(d.fs, filepath.Join(d.path, trimmedStartsName))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil {
		t.loaded, err = decodeCheckpoint(p)
	}
	if err != nil {
		d.logger.Warn("cannot read "+trimmedStartsName+"; rebuilding it", "data_dir", d.path, "error", err)
		t.unsure = true
		return
	}
	t.written = t.loaded.entries
}

// save replaces the file if the logs' starts have changed. It does not sync the directory.
func (t *trimmedStarts) save(d *Directory, logs []*Log) error {
	starts := checkpoint{entries: map[string]checkpointEntry{}}
	for _, l := range logs {
		if e, ok := t.entry(l); ok {
			starts.entries[l.id.String()] = e
		}
	}
	if !t.unsure && maps.Equal(starts.entries, t.written) {
		return nil
	}
	err := writeTrimmedStarts(d, starts)
	t.written, t.unsure = starts.entries, err != nil
	return err
}

func writeTrimmedStarts(d *Directory, starts checkpoint) error {
	name := filepath.Join(d.path, trimmedStartsName)
	if len(starts.entries) > 0 {
		return d.replaceFile(name, starts.encode(slices.Sorted(maps.Keys(starts.entries))))
	}
	if err := d.fs.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// entry returns a log's line, if it needs one. A log that could not be opened keeps its line.
func (t *trimmedStarts) entry(l *Log) (checkpointEntry, bool) {
	if l.recovered.unopened != nil {
		e, ok := t.written[l.id.String()]
		return e, ok
	}
	start, segments := l.LocalStart(), *l.segments.Load()
	return checkpointEntry{id: l.id, start: start}, segments[findSegment(segments, start)].base < start
}
