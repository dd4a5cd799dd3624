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

const registrationName = "registration"

// Registration is what a data directory knows of its broker's registrations. A directory that was replaced by an older copy of itself knows less than
// the cluster does.
type Registration struct {
	// Epoch is the broker epoch of the last registration that was noted, 0 if none was.
	Epoch int64
	// Begun are the incarnations of the processes that have begun to register or to stop since, the last one first: their epochs, and their stops,
	// may be missing here.
	Begun [][16]byte
	// Stopped is the broker epoch of a clean stop, 0 if a process has registered since. The marker of the stop is gone at the next start, which may end
	// before it registers.
	Stopped int64
}

// maxBegun is how many processes are remembered. More do not begin in a row without one that notes its epoch.
const maxBegun = 100

// Begin returns r for a process that begins to register or to stop.
func (r Registration) Begin(incarnation [16]byte) Registration {
	r.Begun = append([][16]byte{incarnation}, r.Begun...)
	r.Begun = r.Begun[:min(len(r.Begun), maxBegun)]
	return r
}

// oldest is what a damaged file stands for: whatever the cluster knows is newer.
var oldest = Registration{Epoch: 1}

// LoadRegistration reads what the directory has noted.
func LoadRegistration(fsys vfs.FS, dir string) (Registration, error) {
	p, err := vfs.ReadFile(fsys, filepath.Join(dir, registrationName))
	if errors.Is(err, fs.ErrNotExist) {
		return Registration{}, nil
	}
	if err != nil {
		return Registration{}, fmt.Errorf("read the last registration of the data directory: %w", err)
	}
	body, sum, _ := strings.Cut(string(p), "crc32c=")
	if sum != fmt.Sprintf("%08x\n", crc32.Checksum([]byte(body), castagnoli)) {
		return oldest, nil
	}
	var r Registration
	var begun string
	if n, _ := fmt.Sscanf(body, "version=1\nbroker.epoch=%d\nbegun=%s\n", &r.Epoch, &begun); n < 1 {
		return oldest, nil
	}
	if _, stopped, ok := strings.Cut(body, "\nstopped="); ok {
		if _, err := fmt.Sscanf(stopped, "%d\n", &r.Stopped); err != nil {
			return oldest, nil
		}
	}
	if _, before, ok := strings.Cut(body, "\nbegun.before="); ok {
		before, _, _ = strings.Cut(before, "\n")
		begun += "," + before
	}
	for id := range strings.SplitSeq(begun, ",") {
		if id == "" {
			continue
		}
		decoded, err := decodeID(id)
		if err != nil {
			return oldest, nil
		}
		r.Begun = append(r.Begun, decoded)
	}
	return r, nil
}

// SaveRegistration notes r, durably.
func SaveRegistration(fsys vfs.FS, dir string, r Registration) error {
	ids := make([]string, len(r.Begun), len(r.Begun)+1)
	for i, id := range r.Begun {
		ids[i] = encodeID(id)
	}
	if len(ids) == 0 {
		ids = append(ids, "")
	}
	body := fmt.Sprintf("version=1\nbroker.epoch=%d\nbegun=%s\n", r.Epoch, ids[0])
	if r.Stopped != 0 {
		body += fmt.Sprintf("stopped=%d\n", r.Stopped)
	}
	if len(ids) > 1 {
		body += "begun.before=" + strings.Join(ids[1:], ",") + "\n"
	}
	p := fmt.Appendf([]byte(body), "crc32c=%08x\n", crc32.Checksum([]byte(body), castagnoli))
	if err := vfs.ReplaceFileDurable(fsys, filepath.Join(dir, registrationName), p); err != nil {
		return fmt.Errorf("record the broker registration in the data directory: %w", err)
	}
	return nil
}
