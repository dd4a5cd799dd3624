package hosts

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"
)

// This file has the faults of a disk whose node keeps running.

// releaseTime is how long a node may take to close the files of a failed disk.
const releaseTime = time.Minute

// Fail makes every call that uses the disk fail with an I/O error, and loses what was not synced, until Remount. A
// sync that this overtakes may succeed although its data is lost, so another replica must have the records.
func (d *Disk) Fail() error { return d.cutPower() }

// Unmount detaches the disk from its mount point until Remount. Files that are open keep working.
func (d *Disk) Unmount() error { return syscall.Unmount(d.Dir, syscall.MNT_DETACH) }

// Remount mounts a failed or unmounted disk again.
func (d *Disk) Remount() error {
	if err := d.release(); err != nil {
		return err
	}
	return d.mount()
}

// Replace mounts an empty file system in place of a failed or unmounted disk.
func (d *Disk) Replace() error {
	if err := d.release(); err != nil {
		return err
	}
	if err := d.format(); err != nil {
		return err
	}
	return d.mount()
}

// release unmounts the disk, and waits until no process has a file of it open.
func (d *Disk) release() error {
	if err := d.Unmount(); err != nil && !errors.Is(err, syscall.EINVAL) { // EINVAL: it is not mounted
		return err
	}
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		err := openExclusively(d.device.name)
		if err == nil {
			return nil
		}
		if !errors.Is(err, syscall.EBUSY) || time.Since(began) > releaseTime {
			return fmt.Errorf("the disk of %s is still in use: %w", d.Dir, err)
		}
	}
}

// openExclusively opens and closes a device, which fails while the device is in use. A process that was forked in between would
// keep the device busy until its exec.
func openExclusively(device string) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	f, err := os.OpenFile(device, os.O_RDONLY|os.O_EXCL, 0)
	if err != nil {
		return err
	}
	return f.Close()
}
