package wire

import (
	"encoding/binary"
	"fmt"
)

// This file encodes the flexible values of coordinator records for which kmsg has no types.

// Writer appends values to B in the flexible encoding of Kafka's protocol.
type Writer struct{ B []byte }

// NewValue returns a Writer for a record's value of version 0.
func NewValue() *Writer { return &Writer{B: make([]byte, 2, 64)} }

// Int8 writes one byte.
func (w *Writer) Int8(v int8) { w.B = append(w.B, byte(v)) }

// Int16 writes two bytes.
func (w *Writer) Int16(v int16) { w.B = appendInt16(w.B, v) }

// Int32 writes four bytes.
func (w *Writer) Int32(v int32) { w.B = appendInt32(w.B, v) }

// Int64 writes eight bytes.
func (w *Writer) Int64(v int64) { w.B = appendInt64(w.B, v) }

// UUID writes sixteen bytes.
func (w *Writer) UUID(id [16]byte) { w.B = append(w.B, id[:]...) }

// Array writes the length of an array.
func (w *Writer) Array(n int) { w.B = appendLen(w.B, n, true) }

// Text writes a string.
func (w *Writer) Text(s string) { w.B = appendString(w.B, s, true) }

// NullableText writes a string, or null if it is empty.
func (w *Writer) NullableText(s string) { w.B = appendNullable(w.B, s, true) }

// Bytes writes bytes with their length.
func (w *Writer) Bytes(b []byte) { w.B = append(appendLen(w.B, len(b), true), b...) }

// Texts writes an array of strings.
func (w *Writer) Texts(list []string) {
	w.Array(len(list))
	for _, s := range list {
		w.Text(s)
	}
}

// Int32s writes an array of int32.
func (w *Writer) Int32s(list []int32) {
	w.Array(len(list))
	for _, v := range list {
		w.Int32(v)
	}
}

// Tags ends a structure with the number of its tagged fields. That many calls of Tag must follow, in ascending order.
func (w *Writer) Tags(n int) { w.B = binary.AppendUvarint(w.B, uint64(n)) }

// Tag writes a tagged field.
func (w *Writer) Tag(tag uint32, write func(*Writer)) {
	var field Writer
	write(&field)
	w.B = binary.AppendUvarint(w.B, uint64(tag))
	w.B = binary.AppendUvarint(w.B, uint64(len(field.B)))
	w.B = append(w.B, field.B...)
}

// ReadValue returns a Reader for a record's value, which fails unless the value has version 0.
func ReadValue(b []byte) *Reader {
	r := &Reader{B: b}
	if version := r.Int16(); version != 0 {
		r.fail(fmt.Errorf("unsupported version %d (supported: 0); a newer release wrote this record", version))
	}
	return r
}

// Text reads a copy of a flexible string. Null is the empty string.
func (r *Reader) Text() string { return string(r.String(true)) }

// Texts reads a flexible array of strings.
func (r *Reader) Texts() []string { return readArray(r, 1, r.Text) }

// Int32s reads a flexible array of int32.
func (r *Reader) Int32s() []int32 { return readArray(r, 4, r.Int32) }

func readArray[T any](r *Reader, least int, read func() T) []T {
	n := r.Array(true, least)
	if n <= 0 {
		return nil
	}
	list := make([]T, n)
	for i := range list {
		list[i] = read()
	}
	return list
}

// TaggedFields is Tags with a Reader for each field.
func (r *Reader) TaggedFields(read func(tag uint32, field *Reader)) {
	r.Tags(func(tag uint32, value []byte) error {
		field := Reader{B: value}
		read(tag, &field)
		return field.Err()
	})
}
