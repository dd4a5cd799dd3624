package vfs

// cacheDropper is a file that can drop its pages from the cache.
type cacheDropper interface {
	DropCache(off, size int64) error
}

// DropCache drops size bytes of f from off, or all from off if size is 0, from the system's cache, so that the next read is one
// of the device. After a failed sync memory may hold data that the device does not. Where the system has no such call it does
// nothing.
func DropCache(f File, off, size int64) error {
	if c, ok := f.(cacheDropper); ok {
		return c.DropCache(off, size)
	}
	return nil
}
