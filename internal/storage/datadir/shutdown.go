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

const cleanName = "clean-shutdown"

// LoadCleanShutdown reports whether the last shutdown was clean, and its broker epoch. A corrupt marker counts
// as missing.
func LoadCleanShutdown(fsys vfs.FS, dir string) (brokerEpoch int64, clean bool, err error) {
	p, err := vfs.ReadFile(fsys, filepath.Join(dir, cleanName))
	if errors.Is(err, fs.ErrNotExist) {
		return -1, false, nil
	}
	if err != nil {
		return -1, false, fmt.Errorf("read the clean shutdown marker: %w", err)
	}
	body, sum, _ := strings.Cut(string(p), "crc32c=")
	if sum != fmt.Sprintf("%08x\n", crc32.Checksum([]byte(body), castagnoli)) {
		return -1, false, nil
	}
	if _, err := fmt.Sscanf(body, "version=1\nbroker.epoch=%d\n", &brokerEpoch); err != nil {
		return -1, false, nil
	}
	return brokerEpoch, true, nil
}

// RemoveCleanShutdown durably removes the marker. It must precede the first write at startup.
func RemoveCleanShutdown(fsys vfs.FS, dir string) error {
	err := fsys.Remove(filepath.Join(dir, cleanName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = fsys.SyncDir(dir)
	}
	if err != nil {
		return fmt.Errorf("remove the clean shutdown marker: %w", err)
	}
	return nil
}

// WriteCleanShutdown durably writes the marker. It must be the last write of a shutdown, after the logs were
// closed without an error. A process that has not opened the logs must not write it.
func WriteCleanShutdown(fsys vfs.FS, dir string, brokerEpoch int64) error {
	body := fmt.Sprintf("version=1\nbroker.epoch=%d\n", brokerEpoch)
	p := fmt.Appendf([]byte(body), "crc32c=%08x\n", crc32.Checksum([]byte(body), castagnoli))
	if err := vfs.ReplaceFileDurable(fsys, filepath.Join(dir, cleanName), p); err != nil {
		return fmt.Errorf("write the clean shutdown marker: %w", err)
	}
	return nil
}

// bootIDFile holds an id that Linux changes at every boot.
const bootIDFile = "/proc/sys/kernel/random/boot_id"

// BootID returns the id of this boot of the machine, empty where the system has none.
func BootID(fsys vfs.FS) string {
	f, err := fsys.Open(bootIDFile)
	if err != nil {
		return ""
	}
	defer f.Close()
	var p [64]byte // files of /proc have no size
	n, _ := f.ReadAt(p[:], 0)
	id := strings.TrimSpace(string(p[:n]))
	if strings.ContainsAny(id, " \n") {
		return ""
	}
	return id
}
