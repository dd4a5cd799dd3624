//go:build !synctests

package copier

const synctestsTag = false
