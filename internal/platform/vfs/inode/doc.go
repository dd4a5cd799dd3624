// Package inode reads the properties of real files that a vfs.FS does not model. Only commands for stopped nodes need them.
package inode
