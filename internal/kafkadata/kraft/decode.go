package kraft

import (
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"slices"
)

// maxString is Kafka's limit for the length of a string.
const maxString = math.MaxInt16

// decoder reads Kafka's flexible encoding (KIP-482). After the first error, every read returns zero.
type decoder struct {
	rest    []byte
	version int
	err     error
}

func (d *decoder) fail(reason string) {
	if d.err == nil {
		d.rest, d.err = nil, fmt.Errorf("%w: %s", ErrMalformed, reason)
	}
}

func (d *decoder) take(n int) []byte {
	if n > len(d.rest) {
		d.fail("a field is truncated")
		return nil
	}
	p := d.rest[:n]
	d.rest = d.rest[n:]
	return p
}

// fixed reads a big-endian integer of size bytes.
func (d *decoder) fixed(size int) (n uint64) {
	for _, b := range d.take(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

func (d *decoder) uvarint() int {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 || n > math.MaxInt32 {
		d.fail("a varint is truncated or too large")
		return 0
	}
	d.take(size)
	return int(n)
}

// length reads the length of a string or list. ok is false for null.
func (d *decoder) length(nullable bool) (n int, ok bool) {
	n = d.uvarint()
	if n == 0 && !nullable {
		d.fail("a required field is null")
	}
	return max(n-1, 0), n > 0
}

func (d *decoder) string(nullable bool) (s string, ok bool) {
	n, ok := d.length(nullable)
	if n > maxString {
		d.fail("a string is too long")
	}
	return string(d.take(n)), ok
}

// whole reads a value that must use all remaining bytes.
func (d *decoder) whole(v reflect.Value, nullable bool) {
	if d.value(v, nullable); len(d.rest) > 0 {
		d.fail("surplus bytes follow a field")
	}
}

func (d *decoder) value(v reflect.Value, nullable bool) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(d.fixed(1) != 0)
	case reflect.Uint8, reflect.Uint16:
		v.SetUint(d.fixed(int(v.Type().Size())))
	case reflect.Float64:
		v.SetFloat(math.Float64frombits(d.fixed(8)))
	case reflect.Array:
		copy(v.Bytes(), d.take(v.Len()))
	case reflect.String:
		s, _ := d.string(false)
		v.SetString(s)
	case reflect.Pointer:
		if s, ok := d.string(true); ok {
			v.Set(reflect.ValueOf(&s))
		}
	case reflect.Slice:
		d.list(v, nullable)
	case reflect.Struct:
		d.fields(v)
	default:
		v.SetInt(int64(d.fixed(int(v.Type().Size()))))
	}
}

// list allocates as elements arrive, because the length may be corrupt.
func (d *decoder) list(v reflect.Value, nullable bool) {
	n, ok := d.length(nullable)
	if ok && nullable {
		v.Set(reflect.MakeSlice(v.Type(), 0, 0))
	}
	for i := 0; i < n && d.err == nil; i++ {
		v.Grow(1)
		v.SetLen(i + 1)
		d.value(v.Index(i), false)
	}
}

func (d *decoder) fields(v reflect.Value) {
	schema := schemas()[v.Type()]
	for i, f := range schema {
		if f.tag == untagged && f.since <= d.version {
			d.value(v.Field(i), f.nullable)
		} else if f.defaultInt != 0 {
			v.Field(i).SetInt(f.defaultInt)
		}
	}
	for n := d.uvarint(); n > 0 && d.err == nil; n-- {
		tag := d.uvarint()
		content := decoder{rest: d.take(d.uvarint()), version: d.version}
		i := slices.IndexFunc(schema, func(f fieldSchema) bool { return f.tag == tag })
		switch {
		case i < 0 || d.err != nil:
		case schema[i].since > d.version:
			d.fail(schema[i].name + " requires a later version")
		default:
			v.Field(i).SetZero() // if a tag is repeated, the last value applies
			if content.whole(v.Field(i), schema[i].nullable); content.err != nil {
				d.rest, d.err = nil, content.err
			}
		}
	}
}
