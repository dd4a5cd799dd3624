package objectstore

import (
	"errors"
	"slices"
)

// ErrUnreliable is a failure of the store, and no fault of the object.
var ErrUnreliable = errors.New("two downloads of the object differ; check the store, its proxies and the network")

// Confirm calls read, which downloads and checks some bytes, and calls it again if it returns one of the corrupt errors.
// The download may be corrupt instead of the object, and operators and repairs give up the records of a corrupt object.
//
// The errors must contain the computed checksum. If they differ, Confirm returns ErrUnreliable.
func Confirm(read func() error, corrupt ...error) error {
	isCorrupt := func(err error) bool {
		return slices.ContainsFunc(corrupt, func(target error) bool { return errors.Is(err, target) })
	}
	first := read()
	if !isCorrupt(first) {
		return first
	}
	second := read()
	if isCorrupt(second) && second.Error() != first.Error() {
		return ErrUnreliable
	}
	return second
}
