//go:build !unix

package vfs

import "io/fs"

func shared(fs.FileInfo) bool { return false }

func fileID(fs.FileInfo) FileID { return FileID{} }

func allocated(info fs.FileInfo) int64 { return info.Size() }
