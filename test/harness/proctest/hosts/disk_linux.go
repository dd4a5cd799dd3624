package hosts

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"
	"unsafe"
)

// Disk is a small ext4 file system on a loop device. It is gone when the program has ended.
type Disk struct {
	Dir string // where it is mounted

	device *device

	mu    sync.Mutex
	guard *exec.Cmd // of a frozen disk
	alive io.Closer // the guard thaws the disk when this is closed
}

// newDisk makes a disk of so many bytes and mounts it.
func newDisk(size int64) (*Disk, error) {
	device, err := devices.take(size)
	if err != nil {
		return nil, err
	}
	d := &Disk{Dir: filepath.Join(runtimeDir, "disks", filepath.Base(device.name)), device: device}
	if err := d.format(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(d.Dir, 0o755); err != nil {
		return nil, err
	}
	return d, d.mount()
}

func (d *Disk) format() error {
	return run("mkfs.ext4", "-q", "-F", "-m", "0", "-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=0", d.device.name)
}

// close unmounts the disk. What used it must have ended.
func (d *Disk) close() error {
	if err := errors.Join(d.Thaw(), d.unmount()); err != nil {
		return err
	}
	devices.put(d.device)
	return nil
}

func (d *Disk) unmount() error {
	var err error
	for range 100 { // the system may still be closing the files of a process that has ended
		if err = syscall.Unmount(d.Dir, 0); !errors.Is(err, syscall.EBUSY) {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	if err != nil {
		return fmt.Errorf("unmount %s: %w", d.Dir, err)
	}
	return nil
}

func (d *Disk) mount() error { return syscall.Mount(d.device.name, d.Dir, "ext4", 0, "") }

// cutPower loses all that was not synced. Every call that uses the disk fails from now on, until powerOn. An fdatasync that this overtakes may
// succeed although its data is lost, so nobody may hear what a program on this disk still says: see Network.Isolate.
func (d *Disk) cutPower() error {
	const shutdown, withoutJournal = 0x8004587d, 2 // FS_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	f, err := os.Open(d.Dir)
	if err != nil {
		return err
	}
	defer f.Close()
	flags := uint32(withoutJournal)
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), shutdown, uintptr(unsafe.Pointer(&flags))); errno != 0 {
		return fmt.Errorf("shutdown of %s: %w", d.Dir, errno)
	}
	return nil
}

// powerOn mounts the disk again. What used it must have ended. Another mount namespace may still have the old mount, as that of a process that the system
// is clearing away: then the disk comes back as it was, without power.
func (d *Disk) powerOn() error {
	for range 250 {
		err := d.unmount()
		if err == nil {
			err = d.mount()
		}
		if err != nil {
			return err
		}
		f, err := os.CreateTemp(d.Dir, "power")
		if err == nil {
			return errors.Join(f.Close(), os.Remove(f.Name()), d.Empty()) // that it was emptied may not have been synced
		}
		if !errors.Is(err, syscall.EIO) {
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
	return fmt.Errorf("%s has no power again", d.Dir)
}

func (d *Disk) filler() string { return filepath.Join(d.Dir, "filler") }

// Fill takes all space that is free.
func (d *Disk) Fill() error {
	f, err := os.OpenFile(d.filler(), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	end := int64(0)
	for step := int64(64 << 20); step >= 4096; {
		switch err := syscall.Fallocate(int(f.Fd()), 0, end, step); {
		case err == nil:
			end += step
		case errors.Is(err, syscall.ENOSPC):
			step /= 2
		case !errors.Is(err, syscall.EINTR):
			return fmt.Errorf("fill %s: %w", d.Dir, err)
		}
	}
	return nil
}

// Empty gives back what Fill has taken.
func (d *Disk) Empty() error {
	err := os.Remove(d.filler())
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// Freeze has every write to the disk wait until Thaw. Programs that write hang then, and cannot even be killed.
func (d *Disk) Freeze() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.guard != nil {
		return nil
	}
	// A frozen file system outlives its namespace. So the one who freezes it waits for the end of this program, and no ctrl-C reaches it.
	guard := exec.Command("sh", "-c", `fsfreeze -f "$0" && echo frozen && cat; fsfreeze -u "$0"`, d.Dir)
	guard.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	alive, err := guard.StdinPipe()
	if err != nil {
		return err
	}
	said, err := guard.StdoutPipe()
	if err != nil {
		return err
	}
	if err := guard.Start(); err != nil {
		return err
	}
	if _, err := io.ReadFull(said, make([]byte, len("frozen\n"))); err != nil {
		alive.Close()
		return errors.Join(fmt.Errorf("fsfreeze %s: %w", d.Dir, err), guard.Wait())
	}
	d.guard, d.alive = guard, alive
	return nil
}

// Thaw ends Freeze.
func (d *Disk) Thaw() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.guard == nil {
		return nil
	}
	d.alive.Close()
	err := d.guard.Wait()
	d.guard = nil
	return err
}
