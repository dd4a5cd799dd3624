package vfstest

import (
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// faultyVolume is a volume of Faults.
type faultyVolume struct {
	vfs.Volume
	f    *Faults
	name string
	seen int // of the failures of the volume, those that this descriptor has reported; guarded by f.mu
}

// Volume implements FS.
func (f *Faults) Volume(name string) (vfs.Volume, error) {
	v, err := f.fs.Volume(name)
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return &faultyVolume{Volume: v, f: f, name: name, seen: f.volumeFailures}, nil
}

// Holds implements Volume.
func (v *faultyVolume) Holds(file vfs.File) bool {
	f, ok := file.(*faultyFile)
	return ok && v.Volume.Holds(f.File)
}

// Sync implements Volume. The rules for OpSync decide which of the written files fail. Each of them makes the call
// fail, and the next one of every other open volume, and returns its own error at its next sync, as on Linux.
func (v *faultyVolume) Sync() error {
	return v.f.do(OpSyncVolume, "syncfs", v.name, func(string) error {
		written := v.f.syncWritten()
		if err := v.failure(); err != nil {
			return pathError("syncfs", v.name, err)
		}
		if err := v.Volume.Sync(); err != nil {
			return err
		}
		v.f.mu.Lock()
		defer v.f.mu.Unlock()
		for _, name := range written {
			delete(v.f.written, name)
		}
		return nil
	})
}

// failure returns the last failure that this descriptor has not reported.
func (v *faultyVolume) failure() error {
	v.f.mu.Lock()
	defer v.f.mu.Unlock()
	if v.seen == v.f.volumeFailures {
		return nil
	}
	v.seen = v.f.volumeFailures
	return v.f.volumeFailure
}

// syncWritten applies the rules to each written file, and returns the names.
func (f *Faults) syncWritten() (names []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	names = slices.Sorted(maps.Keys(f.written))
	for _, name := range names {
		for _, i := range f.rules {
			if i.rule.Err == nil || !i.meets(OpSync, []string{name}) {
				continue
			}
			file, err := f.fs.OpenReadWrite(name)
			if err != nil {
				continue // it was renamed or removed
			}
			if s, ok := file.(syncFailer); ok {
				s.failSync()
			}
			_ = file.Close()
			f.volumeFailure = i.rule.Err
			f.volumeFailures++
			f.owed[name] = i.rule.Err
			delete(f.written, name)
			break
		}
	}
	return names
}

// wrote notes that the file has something to sync.
func (f *Faults) wrote(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.written[name] = true
}

// syncing returns, once, the error that a sync of the volume has left for the file.
func (f *Faults) syncing(name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	err := f.owed[name]
	delete(f.owed, name)
	delete(f.written, name)
	return err
}
