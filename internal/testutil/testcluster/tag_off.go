//go:build !synctests

package testcluster

const synctestsTag = false
