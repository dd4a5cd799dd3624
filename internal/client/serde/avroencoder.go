package serde

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/avro"
	"github.com/chronik-stream/chronik/internal/schema/input"
)

// avroEncoding reads the JSON that the decoder writes, and also the wrapped unions of Avro's JSON encoding.
func avroEncoding(text string, used []schema.Dependency) (appendFunc, error) {
	parsed, err := avro.ParseLax(text, used)
	if err == nil {
		err = checkAvroNames(parsed)
	}
	return func(to, document []byte) ([]byte, error) {
		v, err := input.ParseJSON(document)
		if err != nil {
			return nil, err
		}
		if err := rejectLoneSurrogate(document); err != nil {
			return nil, err
		}
		// Defaults add work that the document does not pay for.
		e := avroEncoder{out: to, steps: input.PayloadSteps(len(document)+len(text)) + 1<<20}
		if err := e.value(parsed.Root(), v, 0); err != nil {
			return nil, err
		}
		if parsed.Root().Kind == avro.Bytes { // Confluent's serializers omit the length
			_, size := binary.Varint(e.out[len(to):])
			return slices.Delete(e.out, len(to), len(to)+size), nil
		}
		return e.out, nil
	}, err
}

// avroEncoder converts JSON to Avro's binary encoding. It rejects what it cannot represent exactly, except that it rounds
// floating-point numbers.
type avroEncoder struct {
	out        []byte
	steps      int  // that remain: nested unions and defaults can demand exponential work
	inDefault  bool // defaults ignore logical types and unknown fields
	selections map[unionValue]selection
}

var errTooComplex = errors.New("the value is too complex or too deeply nested")

// pathError names the place of a mismatch.
type pathError struct {
	segment string
	cause   error // another *pathError for a deeper place
}

func (e *pathError) Error() string {
	path, cause := []string{e.segment}, e.cause
	for inner, ok := cause.(*pathError); ok; inner, ok = cause.(*pathError) {
		path, cause = append(path, inner.segment), inner.cause
	}
	return fmt.Sprintf("field %.200q: %v", strings.Join(path, "."), cause)
}

func (e *pathError) Unwrap() error { return e.cause }

func within(segment string, err error) error {
	if err == nil || err == errTooComplex {
		return err
	}
	return &pathError{segment, err}
}

// encodeEach encodes the parts of a value. It continues after an ambiguous part, because an invalid part rules out the
// enclosing branch of a union, and an ambiguous part does not.
func encodeEach(count int, part func(int) error) (ambiguous error) {
	for i := range count {
		err := part(i)
		if err != nil && !isAmbiguous(err) {
			return err
		}
		ambiguous = cmp.Or(ambiguous, err)
	}
	return ambiguous
}

func (e *avroEncoder) long(n int64) { e.out = binary.AppendVarint(e.out, n) }

func (e *avroEncoder) counted(data []byte) {
	e.long(int64(len(data)))
	e.out = append(e.out, data...)
}

func (e *avroEncoder) value(of *avro.Type, v *input.Value, depth int) error {
	e.steps -= 1 + (len(v.Text())+len(v.Literal()))/8
	if e.steps < 0 || depth > maxDepth {
		return errTooComplex
	}
	switch kind := v.Kind(); {
	case of.Kind == avro.Union:
		return e.union(of, v, depth)
	case of.Kind == avro.Null && kind == input.Null:
	case of.Kind == avro.Boolean && kind == input.Bool:
		e.out = append(e.out, map[string]byte{"true": 1}[v.Literal()])
	case of.Kind == avro.Int || of.Kind == avro.Long:
		return e.integer(of, v)
	case of.Kind == avro.Float || of.Kind == avro.Double:
		return e.float(of, v)
	case of.Kind == avro.String && kind == input.String:
		if of.Logical == "uuid" && !e.inDefault && !isUUIDText(v.Text()) {
			return violation{expected(of)}
		}
		e.counted([]byte(v.Text()))
	case of.Kind == avro.Bytes || of.Kind == avro.Fixed:
		return e.bytes(of, v)
	case of.Kind == avro.Enum && kind == input.String:
		index := slices.Index(of.Symbols, v.Text())
		if index < 0 {
			return fmt.Errorf("enum %s has no symbol %.40q", of.Name, v.Text())
		}
		e.long(int64(index))
	case of.Kind == avro.Array && kind == input.Array:
		return e.block(len(v.Items()), func(i int) error { return within(strconv.Itoa(i), e.value(of.Element, v.Items()[i], depth+1)) })
	case of.Kind == avro.Map && kind == input.Object:
		return e.block(len(v.Members()), func(i int) error {
			m := v.Members()[i]
			e.counted([]byte(m.Name))
			return within(m.Name, e.value(of.Element, m.Value, depth+1))
		})
	case of.Kind == avro.Record && kind == input.Object:
		return e.record(of, v, depth)
	default:
		return expected(of)
	}
	return nil
}

// mismatch reports a value of another kind than the type needs.
type mismatch struct{ of *avro.Type }

func expected(of *avro.Type) error { return mismatch{of} }

func (m mismatch) Error() string {
	names := []string{m.of.FullName()}
	if m.of.Kind == avro.Union {
		names = nil
		for _, branch := range m.of.Branches {
			names = append(names, branch.FullName())
		}
	} else if m.of.Logical != "" {
		names[0] += " (" + m.of.Logical + ")"
	}
	return fmt.Sprintf("expected %.200s", strings.Join(names, " or "))
}

func (e *avroEncoder) block(count int, element func(int) error) error {
	if count > 0 {
		e.long(int64(count))
	}
	err := encodeEach(count, element)
	e.long(0)
	return err
}

func (e *avroEncoder) record(of *avro.Type, v *input.Value, depth int) error {
	if !e.inDefault {
		if err := e.checkMembers(of, v); err != nil {
			return err
		}
	}
	return encodeEach(len(of.Fields), func(i int) error {
		field := of.Fields[i]
		return within(field.Name, e.field(field, v.Get(field.Name), depth+1))
	})
}

// checkMembers rejects an object of another record. Its work depends only on the object, because a union tries each of its records.
func (e *avroEncoder) checkMembers(of *avro.Type, v *input.Value) error {
	if name := v.Get(typeMember); name != nil && acceptsTypeMember(of) && !hasName(of, name.Text()) && !hasAlias(of, name.Text()) {
		if hasUnqualifiedName(of, name.Text()) {
			return fmt.Errorf("its %s is %.200s, but the record is %s; correct that member, or add it as an alias", typeMember, name.Text(), of.Name)
		}
		return expected(of)
	}
	for _, m := range v.Members() {
		e.steps--
		if m.Name != typeMember && !of.HasField(m.Name) {
			return fmt.Errorf("%s has no field %.100q", of.Name, m.Name)
		}
	}
	return nil
}

func (e *avroEncoder) field(field avro.Field, v *input.Value, depth int) error {
	if v != nil {
		return e.value(field.Type, v, depth)
	}
	if field.Default == nil {
		return errors.New("it is missing, and has no default")
	}
	outer := e.inDefault
	e.inDefault = true
	err := e.value(field.Type, field.Default, depth)
	if e.inDefault = outer; err != nil && err != errTooComplex {
		return errors.New("it is missing, and its default is invalid")
	}
	return err
}

var quotedNumber = regexp.MustCompile(`^[-+]?\d+(\.\d*)?([eE][-+]?\d+)?$`)

func (e *avroEncoder) float(of *avro.Type, v *input.Value) error {
	text, bits := v.Literal(), floatBits(of)
	isQuotedDefault := e.inDefault && quotedNumber.MatchString(v.Text()) // Java reads it as a number
	if isQuotedDefault || slices.Contains([]string{"NaN", "Infinity", "-Infinity"}, v.Text()) {
		text = v.Text()
	} else if v.Kind() != input.Number {
		return expected(of)
	}
	f, err := strconv.ParseFloat(text, bits)
	if math.IsNaN(f) {
		f = math.Float64frombits(javaNaN)
	}
	switch {
	case err != nil:
		return fmt.Errorf("the number is too large for a %s", of.Kind)
	case bits == 32:
		e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(f)))
	default:
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(f))
	}
	return nil
}

// javaNaN is the NaN that Avro specifies. Go's math.NaN has other bits.
const javaNaN = 0x7ff8_0000_0000_0000

func floatBits(of *avro.Type) int {
	if of.Kind == avro.Float {
		return 32
	}
	return 64
}

func (e *avroEncoder) integer(of *avro.Type, v *input.Value) error {
	n, err := strconv.ParseInt(v.Literal(), 10, 64)
	switch {
	case v.Kind() == input.String && of.Logical != "" && !e.inDefault:
		if n, err = parseAvroTime(of.Logical, v.Text()); err != nil {
			return err
		}
	case v.Kind() != input.Number:
		return expected(of)
	}
	if err != nil || of.Kind == avro.Int && n != int64(int32(n)) {
		return fmt.Errorf("expected a whole number in the range of %s", of.Kind)
	}
	e.long(n)
	return nil
}

func (e *avroEncoder) bytes(of *avro.Type, v *input.Value) error {
	logical := of.Logical
	if e.inDefault {
		logical = ""
	}
	data, err := avroBytes(of, logical, v)
	switch {
	case err != nil:
		return err
	case of.Kind == avro.Bytes:
		e.counted(data)
	case len(data) != of.Size:
		return fmt.Errorf("%s needs %d bytes, not %d", of.Name, of.Size, len(data))
	default:
		e.out = append(e.out, data...)
	}
	return nil
}
