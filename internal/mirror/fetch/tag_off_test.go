//go:build !synctests

package fetch

const synctestsTag = false
