//go:build unix

package vfs

import (
	"io/fs"
	"syscall"
)

func shared(info fs.FileInfo) bool {
	s, ok := info.Sys().(*syscall.Stat_t)
	return ok && !info.IsDir() && s.Nlink > 1
}
