//go:build !unix

package vfs

import "io/fs"

func shared(fs.FileInfo) bool { return false }

func fileID(fs.FileInfo) FileID { return FileID{} }
