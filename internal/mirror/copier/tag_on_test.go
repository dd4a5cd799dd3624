//go:build synctests

package copier

const synctestsTag = true
