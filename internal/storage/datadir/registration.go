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

// Registration is a data directory's record of its broker's registrations. It reveals a directory that was
// replaced with an older copy of itself, because that copy knows less than the cluster.
type Registration struct {
	// Epoch is the broker epoch of the last recorded registration, or 0.
	Epoch int64
	// Begun lists, newest first, the incarnations of the processes that have since started to register or to
	// shut down. Their epochs and shutdowns may not be recorded here.
	Begun [][16]byte
	// Stopped is the broker epoch of a clean shutdown, or 0 if a process has registered since. It outlives the
	// clean shutdown marker, which the next process removes at startup, although it may exit before it
	// registers.
	Stopped int64
}

// maxBegun bounds Begun. It covers this many consecutive processes that exit before recording their epochs.
const maxBegun = 100

// Begin returns r with a process added that is starting to register or to shut down.
func (r Registration) Begin(incarnation [16]byte) Registration {
	r.Begun = append([][16]byte{incarnation}, r.Begun...)
	r.Begun = r.Begun[:min(len(r.Begun), maxBegun)]
	return r
}

// oldest stands in for a corrupt file: any registration that the cluster knows is newer.
var oldest = Registration{Epoch: 1}

// LoadRegistration reads the directory's registration file.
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

// SaveRegistration durably writes the registration file.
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
