package kraft

import (
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
)

// encoder writes Kafka's flexible encoding (KIP-482).
type encoder struct {
	version int
	err     error
}

func appendUvarint(p []byte, n int) []byte { return binary.AppendUvarint(p, uint64(n)) }

// appendFixed appends a big-endian integer of size bytes.
func appendFixed(p []byte, n uint64, size int) []byte {
	for i := size - 1; i >= 0; i-- {
		p = append(p, byte(n>>(8*i)))
	}
	return p
}

func (e *encoder) appendValue(p []byte, v reflect.Value) []byte {
	switch v.Kind() {
	case reflect.Bool:
		if v.Bool() {
			return append(p, 1)
		}
		return append(p, 0)
	case reflect.Uint8, reflect.Uint16:
		return appendFixed(p, v.Uint(), int(v.Type().Size()))
	case reflect.Float64:
		return appendFixed(p, math.Float64bits(v.Float()), 8)
	case reflect.Array:
		return e.appendElements(p, v)
	case reflect.String:
		if v.Len() > maxString {
			e.err = fmt.Errorf("%w: a string has %d bytes, and the limit is %d", ErrMalformed, v.Len(), maxString)
		}
		return append(appendUvarint(p, v.Len()+1), v.String()...)
	case reflect.Pointer:
		if v.IsNil() {
			return append(p, 0)
		}
		return e.appendValue(p, v.Elem())
	case reflect.Slice: // every nullable list is tagged, and is omitted if it is null
		return e.appendElements(appendUvarint(p, v.Len()+1), v)
	case reflect.Struct:
		return e.appendStruct(p, v)
	default:
		return appendFixed(p, uint64(v.Int()), int(v.Type().Size()))
	}
}

func (e *encoder) appendElements(p []byte, v reflect.Value) []byte {
	for i := range v.Len() {
		p = e.appendValue(p, v.Index(i))
	}
	return p
}

func (e *encoder) appendStruct(p []byte, v reflect.Value) []byte {
	var tagged []byte
	tags := 0
	for i, f := range schemas()[v.Type()] {
		switch value := v.Field(i); {
		case !f.stored(value, e.version):
			if !f.isDefault(value) {
				e.err = fmt.Errorf("%w: %s requires version %d", ErrMalformed, f.name, f.since)
			}
		case f.tag == untagged:
			p = e.appendValue(p, value)
		default:
			content := e.appendValue(nil, value)
			tagged = append(appendUvarint(appendUvarint(tagged, f.tag), len(content)), content...)
			tags++
		}
	}
	return append(appendUvarint(p, tags), tagged...)
}
