//go:build unix

package raftstore

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// A process that was stopped for longer than a write may take, and goes on, does not take its disk for lost.
func TestAStoppedProcessDoesNotBlameTheDisk(t *testing.T) {
	const deadline = 2 * time.Second
	if dir := os.Getenv("TEST_STOPPED"); dir != "" {
		writeUntilStopped(t, dir, deadline)
		return
	}
	got := ""
	for range 3 { // the disk of a busy machine may really take so long
		if got = stopped(t, deadline); got == "goes on" {
			return
		}
	}
	t.Errorf("after a stop of %v: %q", deadline, got)
}

// stopped stops a process that writes, and returns what it says when it goes on.
func stopped(t *testing.T, deadline time.Duration) string {
	c := exec.Command(os.Args[0], "-test.run=^TestAStoppedProcessDoesNotBlameTheDisk$")
	c.Env = append(os.Environ(), "TEST_STOPPED="+filepath.Join(t.TempDir(), "m"))
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = c.Process.Kill()
		_ = c.Wait()
	}()
	lines := bufio.NewScanner(out)
	lines.Scan()                      // it writes
	time.Sleep(20 * time.Millisecond) // at some moment between the begin and the end of a write
	err = c.Process.Signal(syscall.SIGSTOP)
	time.Sleep(deadline + 100*time.Millisecond)
	if err = errors.Join(err, c.Process.Signal(syscall.SIGCONT)); err != nil {
		t.Fatal(err)
	}
	lines.Scan()
	return lines.Text()
}

// writeUntilStopped writes until a write has taken more than half of the deadline, and says how that ended.
func writeUntilStopped(t *testing.T, dir string, deadline time.Duration) {
	s, err := OpenBolt(Options{FS: vfs.OS{}, Dir: dir, WriteDeadline: time.Minute, HardDeadline: deadline, OnFail: func(err error) { fmt.Println(err) }})
	if err != nil {
		t.Fatal(err)
	}
	fmt.Println("writes")
	for index, began := uint64(1), time.Now(); time.Since(began) < deadline/2; index++ {
		began = time.Now()
		if err := s.Log.StoreLog(entry(index, 1)); err != nil {
			time.Sleep(time.Minute) // OnFail tells
		}
	}
	fmt.Println("goes on")
	time.Sleep(time.Minute)
}
