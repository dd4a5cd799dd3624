//go:build synctests

package testcluster

const synctestsTag = true
