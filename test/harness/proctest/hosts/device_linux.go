package hosts

import (
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
)

// device is a loop device over a file without a name. Both are gone when the program has ended.
type device struct {
	name string // in /dev
	size int64
	held *os.File // keeps the device while nothing on it is mounted
}

// pool has the devices that no disk uses. A file system syncs a file several times as quickly once the file has all its blocks, so a device that has
// served is worth more than a new one.
type pool struct {
	mu   sync.Mutex
	free []*device
}

var devices pool

// take returns a device of so many bytes.
func (p *pool) take(size int64) (*device, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.IndexFunc(p.free, func(d *device) bool { return d.size == size }); i >= 0 {
		d := p.free[i]
		p.free = slices.Delete(p.free, i, i+1)
		return d, nil
	}
	return newDevice(size, false)
}

func (p *pool) put(d *device) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free = append(p.free, d)
}

// Prepare writes the files for the disks of so many machines in full, so that the first ones are as quick as the last ones.
func Prepare(machines int, diskSize int64) error {
	for range machines {
		d, err := newDevice(diskSize, true)
		if err != nil {
			return err
		}
		devices.put(d)
	}
	return nil
}

func newDevice(size int64, written bool) (*device, error) {
	image, err := os.CreateTemp("", "chronik-disk-")
	if err != nil {
		return nil, err
	}
	defer os.Remove(image.Name()) // the device keeps the file
	defer image.Close()
	if written {
		zeros := make([]byte, 1<<20)
		for at := int64(0); at < size && err == nil; at += int64(len(zeros)) {
			_, err = image.WriteAt(zeros, at)
		}
		err = errors.Join(err, image.Sync())
	}
	if err := errors.Join(err, image.Truncate(size)); err != nil {
		return nil, err
	}
	name, err := output("losetup", "--find", "--show", image.Name())
	if err != nil {
		return nil, err
	}
	d := &device{name: strings.TrimSpace(name), size: size}
	d.held, err = os.Open(d.name)
	// The device ends with its last user, which is this program at the latest.
	return d, errors.Join(err, run("losetup", "--detach", d.name))
}
