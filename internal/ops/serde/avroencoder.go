package serde

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/avro"
	"github.com/chronik-stream/chronik/internal/schema/input"
)

// avroEncoding reads the JSON that the decoder writes, and also the wrapped unions of Avro's JSON encoding.
func avroEncoding(text string, used []schema.Dependency) (appendFunc, error) {
	parsed, err := avro.Parse(text, used)
	return func(to, document []byte) ([]byte, error) {
		v, err := input.ParseJSON(document)
		if err != nil {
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
	out       []byte
	steps     int  // that remain: nested unions and defaults can demand exponential work
	inDefault bool // defaults ignore logical types
}

var errTooComplex = errors.New("the value is too complex or too deeply nested")

// pathError names the place of a mismatch.
type pathError struct {
	reversed []string
	cause    error
}

func (e *pathError) Error() string {
	path := slices.Clone(e.reversed)
	slices.Reverse(path)
	return fmt.Sprintf("field %.200q: %v", strings.Join(path, "."), e.cause)
}

func within(segment string, err error) error {
	if err == nil || err == errTooComplex {
		return err
	}
	located, ok := err.(*pathError)
	if !ok {
		located = &pathError{cause: err}
	}
	located.reversed = append(located.reversed, segment)
	return located
}

func (e *avroEncoder) long(n int64) { e.out = binary.AppendVarint(e.out, n) }

func (e *avroEncoder) counted(data []byte) {
	e.long(int64(len(data)))
	e.out = append(e.out, data...)
}

func (e *avroEncoder) value(of *avro.Type, v *input.Value, depth int) error {
	if e.steps -= 1 + (len(v.Text())+len(v.Literal()))/8; e.steps < 0 || depth > maxDepth {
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
			return expected(of)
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
	for i := range count {
		if err := element(i); err != nil {
			return err
		}
	}
	e.long(0)
	return nil
}

func (e *avroEncoder) record(of *avro.Type, v *input.Value, depth int) error {
	known := 0
	if name := v.Get("@type"); name != nil {
		if known++; name.Text() != of.Name {
			return expected(of)
		}
	}
	for _, field := range of.Fields {
		if v.Get(field.Name) != nil {
			known++
		}
	}
	if e.steps -= len(of.Fields); known < len(v.Members()) {
		for _, m := range v.Members() {
			if m.Name != "@type" && !slices.ContainsFunc(of.Fields, func(f avro.Field) bool { return f.Name == m.Name }) {
				return fmt.Errorf("%s has no field %.100q", of.Name, m.Name)
			}
		}
	}
	for _, field := range of.Fields {
		if err := e.field(field, v.Get(field.Name), depth+1); err != nil {
			return within(field.Name, err)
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

// union selects the branch that a wrapper names, or else the first that accepts the value.
func (e *avroEncoder) union(of *avro.Type, v *input.Value, depth int) error {
	start, problem := len(e.out), expected(of)
	fits := func(index int, v *input.Value) bool {
		e.out = e.out[:start]
		e.long(int64(index))
		err := e.value(of.Branches[index], v, depth+1)
		if _, otherKind := err.(mismatch); err == nil || err == errTooComplex || !otherKind && problem == expected(of) {
			problem = err
		}
		return err == nil || err == errTooComplex
	}
	if members := v.Members(); len(members) == 1 && !e.inDefault {
		named := slices.IndexFunc(of.Branches, func(branch *avro.Type) bool { return branch.FullName() == members[0].Name })
		if named >= 0 && fits(named, members[0].Value) {
			return problem
		}
	}
	for _, lastResort := range []bool{false, true} {
		for i, branch := range of.Branches {
			if e.rounds(branch, v) == lastResort && fits(i, v) {
				return problem
			}
		}
	}
	return problem
}

// rounds reports whether a branch may lose digits that a later branch keeps.
func (e *avroEncoder) rounds(branch *avro.Type, v *input.Value) bool {
	bits, isFloat := map[avro.Kind]int{avro.Float: 32, avro.Double: 64}[branch.Kind]
	if !isFloat || e.inDefault {
		return false
	}
	f, _ := strconv.ParseFloat(v.Literal(), bits)
	return strconv.FormatFloat(f, 'g', -1, bits) != v.Literal() && strconv.FormatFloat(f, 'f', -1, bits) != v.Literal() &&
		(bits == 32 || !strings.ContainsAny(v.Literal(), ".eE"))
}

func (e *avroEncoder) float(of *avro.Type, v *input.Value) error {
	text, bits := v.Literal(), 64
	if slices.Contains([]string{"NaN", "Infinity", "-Infinity"}, v.Text()) {
		text = v.Text()
	} else if v.Kind() != input.Number {
		return expected(of)
	}
	if of.Kind == avro.Float {
		bits = 32
	}
	f, err := strconv.ParseFloat(text, bits)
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

func (e *avroEncoder) integer(of *avro.Type, v *input.Value) error {
	n, err := strconv.ParseInt(v.Literal(), 10, 64)
	switch {
	case v.Kind() == input.String && of.Logical != "":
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
