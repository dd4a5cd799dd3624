package storage

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// offsetFile is a file in the data directory with at most one offset per log. It has the format of Kafka's
// checkpoints: a version, the number of entries, and a line per log. It is replaced as a whole, and is not
// created until there is something to write.
type offsetFile struct {
	dir      *Directory
	name     string
	offsetOf func(*Log) int64 // returns the offset to store for a log, or -1 for no entry

	writing ioMutex // held while the file is written

	mu      sync.Mutex
	written map[string]int64 // the offsets last read or written, by topic-partition; imports.load may add estimates
	unsure  bool             // the file may differ from written: it is corrupt, or a write has not succeeded yet
}

func newOffsetFile(d *Directory, name string, of func(*Log) int64) *offsetFile {
	return &offsetFile{dir: d, name: name, offsetOf: of, writing: newIOMutex(), written: map[string]int64{}}
}

// load reads the file, if it exists. If the file is corrupt, load logs a warning, sets unsure, and returns nil.
// The argument without ends that warning, and describes the consequence.
func (f *offsetFile) load(without string) error {
	p, err := vfs.ReadFile(f.dir.fs, filepath.Join(f.dir.path, f.name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", f.name, err)
	}
	offsets, err := decodeOffsets(p)
	if err != nil {
		f.dir.logger.Warn(f.name+" is corrupt; "+without, "error", err)
		f.unsure = true
		return nil
	}
	f.written = offsets
	return nil
}

// save durably writes the logs' current offsets, unless the file is known to have them already. Logs whose
// directories are missing (see Directory.Missing) keep their lines, because the directories may come back.
func (f *offsetFile) save() error {
	f.writing.Lock()
	defer f.writing.Unlock()
	offsets := map[string]int64{}
	for _, l := range f.dir.Logs() {
		if at := f.offsetOf(l); at >= 0 {
			offsets[l.id.String()] = at
		}
	}
	for missing := range f.dir.lost() {
		if at := f.stored(missing); at >= 0 {
			offsets[missing] = at
		}
	}
	f.mu.Lock()
	same := !f.unsure && maps.Equal(offsets, f.written)
	f.unsure = !same
	f.mu.Unlock()
	if same {
		return nil
	}
	path := filepath.Join(f.dir.path, f.name)
	if err := f.dir.reserve.Room(func() error { return vfs.ReplaceFileDurable(f.dir.fs, path, encodeOffsets(offsets)) }); err != nil {
		return fmt.Errorf("%w: write %s: %w", ErrStorage, f.name, err)
	}
	f.mu.Lock()
	f.written, f.unsure = offsets, false
	f.mu.Unlock()
	return nil
}

// forget removes an older log's entry from the file before a new log takes its name. After a crash, the entry
// would otherwise apply to the new log.
func (f *offsetFile) forget(name string) error {
	f.mu.Lock()
	_, known := f.written[name]
	known = known || f.unsure
	f.mu.Unlock()
	if !known {
		return nil
	}
	return f.save()
}

// stored returns a log's offset in f.written, or -1 if it has none.
func (f *offsetFile) stored(name string) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if at, ok := f.written[name]; ok {
		return at
	}
	return -1
}

// checksumLine starts the last line of the file, which has the CRC-32C of all preceding lines. The line is
// optional, because Kafka and earlier releases do not write it. Earlier releases read it as the entry of a
// topic that cannot exist.
const checksumLine = "@crc32c 0 "

func encodeOffsets(offsets map[string]int64) []byte {
	p := fmt.Appendf(nil, "0\n%d\n", len(offsets)+1)
	for _, name := range slices.Sorted(maps.Keys(offsets)) {
		topic, partition, _ := datadir.ParseLogName(name)
		p = fmt.Appendf(p, "%s %d %d\n", topic, partition, offsets[name])
	}
	return fmt.Appendf(p, "%s%d\n", checksumLine, crc32.Checksum(p, castagnoli))
}

// decodeOffsets returns the offsets by topic-partition.
func decodeOffsets(p []byte) (map[string]int64, error) {
	lines := strings.Split(strings.TrimSuffix(string(p), "\n"), "\n")
	bad := func(i int) error { return fmt.Errorf("%w: offset checkpoint file: invalid line %d", ErrCorrupt, i+1) }
	if len(lines) < 2 || lines[0] != "0" {
		return nil, bad(0)
	}
	if n, err := strconv.Atoi(lines[1]); err != nil || n != len(lines)-2 {
		return nil, bad(1)
	}
	if sum, ok := strings.CutPrefix(lines[len(lines)-1], checksumLine); ok {
		if body := p[:bytes.LastIndex(p, []byte(checksumLine))]; sum != fmt.Sprint(crc32.Checksum(body, castagnoli)) {
			return nil, fmt.Errorf("%w: offset checkpoint file: checksum mismatch", ErrCorrupt)
		}
		lines = lines[:len(lines)-1]
	}
	offsets := make(map[string]int64, len(lines)-2)
	for i, line := range lines[2:] {
		f := strings.Split(line, " ")
		if len(f) != 3 {
			return nil, bad(i + 2)
		}
		name := f[0] + "-" + f[1]
		_, _, ok := datadir.ParseLogName(name)
		offset, err := strconv.ParseInt(f[2], 10, 64)
		if !ok || err != nil || offset < 0 {
			return nil, bad(i + 2)
		}
		offsets[name] = offset
	}
	return offsets, nil
}
