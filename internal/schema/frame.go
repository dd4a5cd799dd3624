package schema

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// The record headers in which a serializer may identify the schema, instead of a prefix. If a record has several headers
// with one name, the last applies.
const (
	KeyHeader   = "__key_schema_id"
	ValueHeader = "__value_schema_id"
)

// The first byte of a frame, and the frame's size up to the message indexes.
const (
	idMagic, idSize     = 0, 5
	guidMagic, guidSize = 1, 17
)

// ErrNoFrame reports a key or value that is not in Confluent's wire format.
var ErrNoFrame = errors.New("no schema ID or GUID in the prefix or the header")

// GUID identifies a schema across registries.
type GUID [16]byte

// String returns the usual form of a UUID.
func (g GUID) String() string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

// Key identifies a schema by a positive ID, or else by its GUID. It is comparable.
type Key struct {
	ID   int32
	GUID GUID
}

// String returns the ID or the GUID.
func (k Key) String() string {
	if k.ID != 0 {
		return fmt.Sprint(k.ID)
	}
	return k.GUID.String()
}

// Frame is how a key or value identifies its schema in Confluent's wire format.
type Frame struct {
	Key
	InHeader bool
	// Indexes is the rest of the header, where Protobuf has its message indexes. After a prefix, they start the body.
	Indexes []byte
}

// ParseFrame finds the schema of a key or value. The header is the value of the record's KeyHeader or ValueHeader, or nil.
// As in Confluent's deserializers, a header takes precedence over a prefix. The body is data without the prefix.
// ParseFrame does not allocate, and its only error is ErrNoFrame.
func ParseFrame(header, data []byte) (f Frame, body []byte, err error) {
	if header == nil {
		f.Key, body, err = parseKey(data)
		return f, body, err
	}
	f.InHeader = true
	f.Key, f.Indexes, err = parseKey(header)
	return f, data, err
}

func parseKey(data []byte) (Key, []byte, error) {
	switch {
	case len(data) >= idSize && data[0] == idMagic:
		if id := int32(binary.BigEndian.Uint32(data[1:])); id > 0 {
			return Key{ID: id}, data[idSize:], nil
		}
	case len(data) >= guidSize && data[0] == guidMagic:
		return Key{GUID: GUID(data[1:guidSize])}, data[guidSize:], nil
	}
	return Key{}, nil, ErrNoFrame
}

// AppendPrefix appends the prefix for a schema ID. Protobuf's message indexes follow it.
func AppendPrefix(to []byte, id int32) []byte {
	return binary.BigEndian.AppendUint32(append(to, idMagic), uint32(id))
}

// AppendGUID appends the frame for a GUID. Protobuf's message indexes follow it.
func AppendGUID(to []byte, guid GUID) []byte {
	return append(append(to, guidMagic), guid[:]...)
}

// splitIndexes separates the message indexes of a Protobuf record from its payload.
func (f Frame) splitIndexes(body []byte) (indexes protobuf.Indexes, payload []byte, err error) {
	if !f.InHeader {
		return protobuf.SplitIndexes(body)
	}
	if len(f.Indexes) > 0 {
		indexes, _, err = protobuf.SplitIndexes(f.Indexes)
	}
	return indexes, body, err
}
