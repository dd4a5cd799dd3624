package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

func TestLockOfKafkaIsNotAttributedToAStalePID(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, pidName), []byte("4711\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	kafka, err := os.Create(filepath.Join(dir, lockName))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	if err := syscall.FcntlFlock(kafka.Fd(), syscall.F_SETLK, &syscall.Flock_t{Type: syscall.F_WRLCK}); err != nil {
		t.Fatal(err)
	}
	if _, err := Lock(vfs.OS{}, dir); err == nil || !strings.Contains(err.Error(), "such as Apache Kafka") {
		t.Fatal(err)
	}
}
