package storage

import (
	"errors"
	"path/filepath"
	"time"
)

// ErrBlocked means that a caller has stopped waiting for a disk.
var ErrBlocked = errors.New("the disk does not respond")

// blockedPatience is how long Try waits for a blocked disk. The kernel's throttling of dirty pages causes shorter waits.
const blockedPatience = time.Second

// Blocked reports whether writes to the disk are waiting, so that a call that locks one of its logs may wait too.
func (d *Directory) Blocked() bool { return d.blocked != nil && d.blocked() }

// Try runs a call that uses the disk, for a goroutine that also serves other disks. If the disk stays blocked, Try returns
// ErrBlocked while the call continues, and rejects further calls until that one has returned.
func (d *Directory) Try(call func() error) error {
	if !d.set.Several() {
		return call()
	}
	if err := d.Responding(); err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- call() }()
	for {
		select {
		case err := <-done:
			return err
		case <-time.After(blockedPatience):
		}
		if d.Blocked() {
			d.abandoned.Add(1)
			d.lingering.Go(func() {
				<-done
				d.abandoned.Add(-1)
			})
			return ErrBlocked
		}
	}
}

// Responding returns ErrBlocked while a call that Try has abandoned is still running.
func (d *Directory) Responding() error {
	if d.abandoned.Load() > 0 {
		return ErrBlocked
	}
	return nil
}

// Frozen is Blocked for a disk that may be idle. A frozen file system also blocks the renaming of a file that does not exist.
func (d *Directory) Frozen() bool {
	if d.blocked == nil {
		return false
	}
	missing := filepath.Join(d.path, "freeze-probe")
	return d.Blocked() || errors.Is(d.Try(func() error { return d.fs.Rename(missing, missing+".tmp") }), ErrBlocked)
}
