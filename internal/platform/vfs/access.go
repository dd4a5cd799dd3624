package vfs

// DirProber is an FS that can test permissions without a write.
type DirProber interface {
	// ProbeDir fails if this process could not create or rename entries in a directory.
	ProbeDir(name string) error
}
