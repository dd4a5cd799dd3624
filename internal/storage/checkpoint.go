package storage

import (
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checkpointName is the file with the recovery points of all logs; docs/development/formats/recovery-point.md.
const checkpointName = "recovery-point"

// RecoveryPointPath returns the file with the recovery points. A directory has it before it has any log.
func RecoveryPointPath(dir string) string { return filepath.Join(dir, checkpointName) }

const (
	checkpointTitle = "chronik recovery-point 1\n"
	checkpointHead  = "# topic partition topic-id start recovery-point segment position index-entries time-entries producers max-timestamp max-timestamp-offset state\n"
	// epochsState is the format of a healthy log's state column with a checksum of the leader epochs. Earlier
	// releases read any unknown state as "ok".
	epochsState   = "ok/epochs=%08x"
	cleanedFlag   = "/cleaned"
	abortEndField = " aborted@%d"
	remoteField   = " remote@%d"
)

// checkpoint is the content of the recovery-point file. For each log, it holds the point below which the data,
// the indexes, the epochs and the producer state are durable.
type checkpoint struct {
	boot    string // the machine's boot id when the file was written; empty if unknown
	entries map[string]checkpointEntry
}

// checkpointEntry is a log's line in the recovery-point file.
type checkpointEntry struct {
	id    LogID
	start int64 // the local start offset
	// remote is the number of offsets below start that are only in the object store, and whose leader epochs
	// the log keeps. The file omits it while it is 0.
	remote int64
	point  point // the recovery point
	// nOffset and nTime are the numbers of durable entries in the indexes of the point's segment.
	nOffset, nTime int
	// producers is the offset of a known producer state, from which later states can be replayed. If snapshot
	// is set, a snapshot file has that state; otherwise the state is taken to be empty.
	producers int64
	snapshot  bool
	// max is the greatest timestamp of the point's segment, and maxAt the last offset of the batch that has
	// it. Both are -1 if there is none, and are valid only after a clean shutdown.
	max   int64
	maxAt int64
	// abortEnd is an upper bound, exclusive, of the abort markers below the point. The file omits it while it
	// is 0.
	abortEnd int64
	epochs   uint32 // checksum of the leader epochs (sumEpochs); 0 if unknown or if there are none
	cleaned  bool   // the log has a clean point, so it may have offset gaps
	failed   bool   // the log has failed without known corruption, or was repaired offline; recovery scans it
	corrupt  bool   // the log is or may be corrupt; recovery scans it in strict mode (recovery.strict)
}

// line returns the entry that matches a log's name and topic id, or the zero entry if none does. c may be nil.
func (c *checkpoint) line(id LogID) checkpointEntry {
	if c == nil || c.entries[id.String()].id != id {
		return checkpointEntry{}
	}
	return c.entries[id.String()]
}

func (e *checkpointEntry) logStart() int64 { return e.start - e.remote }

func (e *checkpointEntry) state() string {
	switch {
	case e.corrupt:
		return "corrupt"
	case e.failed:
		return "failed"
	case e.cleaned:
		return fmt.Sprintf(epochsState, e.epochs) + cleanedFlag
	case e.epochs != 0:
		return fmt.Sprintf(epochsState, e.epochs)
	default:
		return "ok"
	}
}

func (c *checkpoint) encode(order []string) []byte {
	var b strings.Builder
	b.Grow(len(order)*128 + 256)
	b.WriteString(checkpointTitle)
	boot := c.boot
	if boot == "" {
		boot = "-"
	}
	fmt.Fprintf(&b, "boot %s\n%s", boot, checkpointHead)
	for _, name := range order {
		e := c.entries[name]
		producers := "empty"
		if e.snapshot {
			producers = "snapshot"
		}
		fmt.Fprintf(&b, "%s %d %s %d %d %d %d %d %d %s@%d %d %d %s", e.id.Topic, e.id.Partition, hex.EncodeToString(e.id.TopicID[:]),
			e.start, e.point.offset, e.point.base, e.point.pos, e.nOffset, e.nTime, producers, e.producers, e.max, e.maxAt, e.state())
		if e.abortEnd > 0 {
			fmt.Fprintf(&b, abortEndField, e.abortEnd)
		}
		if e.remote > 0 {
			fmt.Fprintf(&b, remoteField, e.remote)
		}
		b.WriteByte('\n')
	}
	body := b.String()
	return fmt.Appendf([]byte(body), "crc32c %08x\n", crc32.Checksum([]byte(body), castagnoli))
}

func decodeCheckpoint(p []byte) (*checkpoint, error) {
	text := string(p)
	i := strings.LastIndex(strings.TrimSuffix(text, "\n"), "\n") + 1
	var crc uint32
	if _, err := fmt.Sscanf(text[i:], "crc32c %08x\n", &crc); err != nil || crc32.Checksum(p[:i], castagnoli) != crc {
		return nil, fmt.Errorf("%w: %s: checksum mismatch", ErrCorrupt, checkpointName)
	}
	lines := strings.Split(strings.TrimSuffix(text[:i], "\n"), "\n")
	if len(lines) < 3 || lines[0]+"\n" != checkpointTitle {
		return nil, fmt.Errorf("%w: %s: unsupported header %q, expected version 1", ErrCorrupt, checkpointName, lines[0])
	}
	c := &checkpoint{entries: make(map[string]checkpointEntry, len(lines)-3)}
	c.boot, _ = strings.CutPrefix(lines[1], "boot ")
	if c.boot == "-" {
		c.boot = ""
	}
	for _, line := range lines[3:] {
		e, err := decodeCheckpointEntry(line)
		if err != nil {
			return nil, err
		}
		c.entries[e.id.String()] = e
	}
	return c, nil
}

func decodeCheckpointEntry(line string) (e checkpointEntry, err error) {
	var id, producers, state string
	n, err := fmt.Sscanf(strings.Replace(line, "@", " ", 1), "%s %d %s %d %d %d %d %d %d %s %d %d %d %s", &e.id.Topic, &e.id.Partition, &id,
		&e.start, &e.point.offset, &e.point.base, &e.point.pos, &e.nOffset, &e.nTime, &producers, &e.producers, &e.max, &e.maxAt, &state)
	if err != nil || n != 14 || min(int64(e.id.Partition), e.start, e.point.base, e.point.pos, int64(e.nOffset), int64(e.nTime), e.producers) < 0 || e.point.offset < e.point.base {
		return e, fmt.Errorf("%w: %s: invalid line %q", ErrCorrupt, checkpointName, line)
	}
	fields := strings.Fields(line)
	for _, field := range fields[min(13, len(fields)):] {
		format, value := abortEndField, &e.abortEnd
		if strings.HasPrefix(field, "remote@") {
			format, value = remoteField, &e.remote
		}
		if _, err := fmt.Sscanf(" "+field, format, value); err != nil || *value <= 0 || e.remote > e.start {
			return e, fmt.Errorf("%w: %s: invalid line %q", ErrCorrupt, checkpointName, line)
		}
	}
	raw, err := hex.DecodeString(id)
	if err != nil || len(raw) != len(e.id.TopicID) {
		return e, fmt.Errorf("%w: %s: invalid topic id %q", ErrCorrupt, checkpointName, id)
	}
	copy(e.id.TopicID[:], raw)
	e.snapshot, e.failed, e.corrupt = producers == "snapshot", state == "failed", state == "corrupt"
	_, _ = fmt.Sscanf(state, epochsState, &e.epochs) // other states have no checksum
	e.cleaned = strings.HasSuffix(state, cleanedFlag)
	return e, nil
}

// loadCheckpoint reads the recovery-point file. It returns nil if there is none.
func loadCheckpoint(fsys vfs.FS, dir string) (*checkpoint, error) {
	p, err := vfs.ReadFile(fsys, filepath.Join(dir, checkpointName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return decodeCheckpoint(p)
}
