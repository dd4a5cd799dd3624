package vfs

import (
	"errors"
	"math/rand/v2"
)

// Allocate gives the empty file f a length of size bytes and reserves their space on the disk: ENOSPC or EDQUOT if there is not
// as much. Where the system has no call for that, it writes bytes that no file system can compress.
func Allocate(f File, size int64) error {
	if wrapped, ok := f.(*detachableFile); ok { // the descriptor is used directly
		return wrapped.d.do(func() error { return Allocate(wrapped.file, size) })
	}
	err := allocate(f, size)
	if !errors.Is(err, ErrNotSupported) {
		return err
	}
	var seed [32]byte
	seed[0] = 1
	noise := rand.NewChaCha8(seed)
	p := make([]byte, min(size, 1<<20))
	for off := int64(0); off < size; off += int64(len(p)) {
		p = p[:min(size-off, int64(len(p)))]
		_, _ = noise.Read(p) // it never fails
		if _, err := f.WriteAt(p, off); err != nil {
			return err
		}
	}
	return nil
}
