// Package wire encodes and decodes Kafka protocol frames: request and response headers, and the bodies of
// Produce and Fetch, which carry records. kmsg handles all other bodies. The package also lists the API
// versions that Kafka 4.4 supports.
//
// Decoding never allocates memory based on a size that the frame declares. It first checks that the remaining
// bytes can hold the elements of an array. Lengths that overflow or exceed the frame are errors. The slices
// that a decoder returns point into the frame.
//
// The package keeps no state and starts no goroutines.
package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

const (
	// SizeBytes is the length of the size that precedes a frame.
	SizeBytes = 4
	// MinFrame is the length of the part of a header that every request has: key, version, correlation id.
	MinFrame = 8
	// MaxClientID is the longest client id that is accepted, in bytes.
	MaxClientID = 1024
)

// Errors of decoding. All end the connection, because the rest of the stream cannot be trusted.
var (
	ErrTruncated = errors.New("wire: a field extends past the end of the frame")
	ErrMalformed = errors.New("wire: malformed field")
	ErrTooMany   = errors.New("wire: an array declares more elements than the frame can hold")
)

// Header is a request's header. ClientID aliases the frame and is nil if it was null.
type Header struct {
	Key, Version  int16
	CorrelationID int32
	ClientID      []byte
}

// Prefix reads the beginning of the header that all requests have in common, so that an unknown version can be answered. frame
// lacks the size.
func Prefix(frame []byte) (Header, error) {
	if len(frame) < MinFrame {
		return Header{}, fmt.Errorf("%w: the request has only %d bytes", ErrTruncated, len(frame))
	}
	return Header{
		Key:           int16(binary.BigEndian.Uint16(frame)),
		Version:       int16(binary.BigEndian.Uint16(frame[2:])),
		CorrelationID: int32(binary.BigEndian.Uint32(frame[4:])),
	}, nil
}

// ParseHeader completes h, which Prefix has read from frame, and returns the body.
// The client id is an int16 length even in the flexible header, where tags follow it.
func ParseHeader(frame []byte, h *Header) (body []byte, err error) {
	r := Reader{B: frame[MinFrame:]}
	h.ClientID = r.nullableString()
	if Flexible(h.Key, h.Version) {
		r.Tags(nil)
	}
	if r.err != nil {
		return nil, fmt.Errorf("header of API key %d version %d: %w", h.Key, h.Version, r.err)
	}
	if len(h.ClientID) > MaxClientID {
		return nil, fmt.Errorf("%w: a client id of %d bytes exceeds the limit of %d", ErrMalformed, len(h.ClientID), MaxClientID)
	}
	return r.B, nil
}

// BeginResponse appends space for the size, and the response header. ApiVersions has no tags in its header at any version,
// because a client must be able to read the response to a version that the broker does not know.
func BeginResponse(dst []byte, key, version int16, correlationID int32) []byte {
	dst = append(dst, 0, 0, 0, 0)
	dst = binary.BigEndian.AppendUint32(dst, uint32(correlationID))
	if key != apiVersionsKey && Flexible(key, version) {
		dst = append(dst, 0)
	}
	return dst
}

// EndResponse writes the size of the response that began at start. beyond is how many bytes of it are not in dst, because they
// are sent from files.
func EndResponse(dst []byte, start, beyond int) {
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-SizeBytes+beyond))
}

const apiVersionsKey = 18
