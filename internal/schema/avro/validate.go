package avro

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// maxValueDepth bounds the nesting of records, arrays and maps in data.
const maxValueDepth = 1000

var (
	errTruncated = errors.New("the data is truncated")
	errNumber    = errors.New("a number is truncated or out of range")
	errTooDeep   = input.Exceeded("the data is nested more than %d levels deep", maxValueDepth)
	errTooMany   = input.Exceeded("the data declares too many values for its size")
)

// Validate returns an error unless data is the binary encoding of exactly one value.
func (s *Schema) Validate(data []byte) error {
	v := validator{data: data, steps: input.PayloadSteps(len(data))}
	err := v.value(s.root, 0)
	switch {
	case err != nil && v.field != nil:
		return fmt.Errorf("field %.200s: %w", v.field.Name, err)
	case err == nil && v.at < len(data):
		return fmt.Errorf("the value ends after %d of %d bytes", v.at, len(data))
	}
	return err
}

type validator struct {
	data  []byte
	at    int
	steps int    // that remain
	field *Field // the innermost that is invalid
}

func (v *validator) long() (int64, error) {
	n, size := binary.Varint(v.data[v.at:])
	if size <= 0 {
		return 0, errNumber
	}
	v.at += size
	return n, nil
}

func (v *validator) skip(n int64) error {
	if n < 0 || n > int64(len(v.data)-v.at) {
		return errTruncated
	}
	v.at += int(n)
	return nil
}

func (v *validator) bytes(isText bool) error {
	n, err := v.long()
	if err == nil {
		err = v.skip(n)
	}
	if err == nil && isText && !utf8.Valid(v.data[v.at-int(n):v.at]) {
		return errors.New("a string is not valid UTF-8")
	}
	return err
}

func (v *validator) value(t *Type, depth int) error {
	v.steps--
	if v.steps < 0 {
		return errTooMany
	}
	if depth > maxValueDepth {
		return errTooDeep
	}
	switch t.Kind {
	case Null:
		return nil
	case Boolean:
		if v.at < len(v.data) && v.data[v.at] > 1 {
			return errors.New("a boolean is neither 0 nor 1")
		}
		return v.skip(1)
	case Float:
		return v.skip(4)
	case Double:
		return v.skip(8)
	case Fixed:
		return v.skip(int64(t.Size))
	case Bytes, String:
		return v.bytes(t.Kind == String)
	case Array, Map:
		return v.blocks(t, depth+1)
	case Record:
		for i := range t.Fields {
			if err := v.value(t.Fields[i].Type, depth+1); err != nil {
				if v.field == nil {
					v.field = &t.Fields[i]
				}
				return err
			}
		}
		return nil
	}
	n, err := v.long()
	switch {
	case err != nil:
		return err
	case t.Kind == Int && n != int64(int32(n)):
		return errNumber
	case t.Kind == Enum && uint64(n) >= uint64(len(t.Symbols)):
		return errors.New("the enum has no symbol at the encoded index")
	case t.Kind == Union && uint64(n) >= uint64(len(t.Branches)):
		return errors.New("the union has no branch at the encoded index")
	case t.Kind == Union:
		return v.value(t.Branches[n], depth)
	}
	return nil
}

// blocks checks an array or a map. A negative count is followed by the size of its block, which readers use to skip it.
func (v *validator) blocks(t *Type, depth int) error {
	for {
		count, err := v.long()
		if err != nil || count == 0 {
			return err
		}
		sized, size := count < 0, int64(0)
		if sized {
			count = -count
			if size, err = v.long(); err != nil {
				return err
			}
		}
		if uint64(count) > uint64(v.steps) {
			return errTooMany
		}
		start := v.at
		for ; count > 0 && err == nil; count-- {
			if t.Kind == Map {
				err = v.bytes(true)
			}
			if err == nil {
				err = v.value(t.Element, depth)
			}
		}
		if err != nil {
			return err
		}
		if sized && size != int64(v.at-start) {
			return errors.New("the size of a block does not match its content")
		}
	}
}
