package rig

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// UseJournal stores the data of all later brokers on a new loop-mounted ext4 file system with a journal. It
// needs root. Close unmounts the file system.
func (r *Rig) UseJournal(ctx context.Context) error {
	image, mount := filepath.Join(r.Dir, "ext4.img"), filepath.Join(r.Dir, "ext4")
	for _, args := range [][]string{
		{"mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", image, "32G"},
		{"mount", "--mkdir", "-o", "loop", image, mount},
	} {
		if out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", args[0], err, out)
		}
	}
	r.volume = mount
	return nil
}

// Writes counts the write operations of a block device, including cache flushes, and their bytes.
type Writes struct {
	Operations, Bytes int64
}

// Writes returns what the brokers' device writes for work. That includes the pages that work leaves dirty, and
// the writes of other programs to the same device.
func (r *Rig) Writes(work func() error) (Writes, error) {
	before, err := r.writesSoFar()
	if err != nil {
		return Writes{}, err
	}
	if err := work(); err != nil {
		return Writes{}, err
	}
	after, err := r.writesSoFar()
	return Writes{after.Operations - before.Operations, after.Bytes - before.Bytes}, err
}

func (r *Rig) writesSoFar() (w Writes, err error) {
	dir, err := os.Open(r.volume)
	if err != nil {
		return w, err
	}
	defer dir.Close()
	if err := unix.Syncfs(int(dir.Fd())); err != nil {
		return w, os.NewSyscallError("syncfs", err)
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(dir.Fd()), &st); err != nil {
		return w, os.NewSyscallError("fstat", err)
	}
	stat, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(st.Dev), unix.Minor(st.Dev)))
	if err != nil {
		return w, fmt.Errorf("%s is not on a block device; set TMPDIR to a directory that is: %w", r.volume, err)
	}
	const writeIOs, writeSectors, sectorBytes = 4, 6, 512
	fields := strings.Fields(string(stat))
	if w.Operations, err = strconv.ParseInt(fields[writeIOs], 10, 64); err != nil {
		return w, err
	}
	sectors, err := strconv.ParseInt(fields[writeSectors], 10, 64)
	w.Bytes = sectors * sectorBytes
	return w, err
}

// DelayFlushes returns a command prefix that prolongs every flush. The tracer is a grandchild (-D), so
// that signals reach the command itself.
func DelayFlushes(delay time.Duration) []string {
	const calls = "fsync,fdatasync,msync,syncfs"
	return []string{
		"strace", "-D", "-f", "-qqq", "--seccomp-bpf", "-o", "/dev/null", "-e", "trace=" + calls,
		"-e", fmt.Sprintf("inject=%s:delay_exit=%d", calls, delay.Microseconds()),
	}
}

// SlowCluster starts nodes whose flushes each take delay longer. It needs strace.
func (r *Rig) SlowCluster(ctx context.Context, nodes int, delay time.Duration) (*Broker, error) {
	return r.cluster(ctx, proctest.Config{Nodes: nodes, Wrap: DelayFlushes(delay)}, nil)
}
