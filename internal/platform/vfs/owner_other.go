//go:build !unix

package vfs

import "time"

// KeepOwner does nothing: a file gets the rights of its directory here.
func KeepOwner(string, time.Time) error { return nil }

// KeepOwnerOf does nothing, like KeepOwner.
func KeepOwnerOf(string, string, time.Time) error { return nil }
