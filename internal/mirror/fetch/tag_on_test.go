//go:build synctests

package fetch

const synctestsTag = true
