//go:build !linux

package vfs

func isMountPoint(string) bool { return false }
