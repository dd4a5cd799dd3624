package serde

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/avro"
)

func (s *Schema) compileAvro(references []schema.Dependency) error {
	parsed, err := avro.ParseLax(s.Source, references)
	if err != nil {
		return err
	}
	root := parsed.Root()
	s.Format = Avro
	if err := checkAvroNames(parsed); err != nil {
		s.doubt = fmt.Errorf("%w: in %s, %w", ErrDoubtful, s.Name, err)
	}
	s.decode = func(payload []byte, framed bool) (Payload, error) {
		var doubt error
		if framed && root.Kind == avro.Bytes { // Confluent's serializers omit the length
			if n, size := binary.Varint(payload); root.Logical != "" && n > 0 && n == int64(len(payload)-size) {
				doubt = fmt.Errorf("%w: a decimal of %s starts with what could be its length, which some clients write and Confluent's omit; "+
					"it was read as part of the number", ErrDoubtful, s.Name)
			}
			payload = append(binary.AppendVarint(nil, int64(len(payload))), payload...)
		}
		p, hasWrapper, err := decodeAvro(root, payload, false)
		p.Warning = cmp.Or(p.Warning, doubt)
		p.named = func(p Payload) Payload { return withAvroNames(p, root, payload) }
		if err != nil || !hasWrapper {
			return p, err
		}
		unwrapped, _, err := decodeAvro(root, payload, true)
		p.Unwrapped = &unwrapped
		return p, err
	}
	return nil
}

// checkAvroNames rejects a schema whose meaning depends on the client.
func checkAvroNames(s *avro.Schema) error {
	name := s.AmbiguousName()
	if name == "" {
		return nil
	}
	return client.Invalidf("record %s uses a name that also belongs to a type without a namespace, and clients disagree on which is meant; "+
		"rename one of the types", name)
}

// decodeAvro returns the plain and the readable form of a payload, and whether a union's value has a wrapper in either.
func decodeAvro(root *avro.Type, payload []byte, unwrapped bool) (p Payload, hasWrapper bool, _ error) {
	plain := transcodeAvro(root, payload, avroStyle{unwrapped: unwrapped})
	p, hasWrapper = Payload{Data: plain.out, Warning: plain.warning}, plain.hasWrapper
	if plain.err == nil && plain.hasReadable {
		if readable := transcodeAvro(root, payload, avroStyle{readable: true, unwrapped: unwrapped}); readable.err == nil {
			p.Readable, hasWrapper = readable.out, hasWrapper || readable.hasWrapper
		}
	}
	return p, hasWrapper, plain.err
}

// withAvroNames names each record, because another version of the schema can have it in a union.
func withAvroNames(p Payload, root *avro.Type, payload []byte) Payload {
	named := transcodeAvro(root, payload, avroStyle{named: true})
	if named.err != nil {
		p.Warning = fmt.Errorf("cannot add the type names: %w", named.err)
		return p
	}
	p.Data = named.out
	return p
}

// avroStyle selects a form of a Payload. The zero value is Data.
type avroStyle struct{ readable, named, unwrapped bool }

// avroTranscoder converts Avro's binary encoding directly to JSON. Decoding to Go values first would lose the branch
// of a union and the order of a map, and one bad field would fail the whole record.
type avroTranscoder struct {
	jsonWriter
	avroStyle
	in          []byte
	limit       int   // of the output: empty values occupy no input, so an array can claim any number of them
	steps       int   // that remain for finding out which values of unions are ambiguous
	err         error // after which the position in the input is unknown
	hasReadable bool  // whether the readable form differs from the plain form
	hasWrapper  bool
}

func transcodeAvro(root *avro.Type, payload []byte, style avroStyle) *avroTranscoder {
	limit := 1<<20 + 128*len(payload)
	t := &avroTranscoder{avroStyle: style, in: payload, limit: limit, steps: limit}
	t.value(root, 0)
	switch {
	case t.err != nil || len(t.in) == 0:
	case root.Kind == avro.Record: // the writer's schema may have more fields
		t.out = t.out[:len(t.out)-1]
		t.key("#rest")
		t.undecoded(client.Plural(len(t.in), "byte")+" left over after the last field of the schema", t.in)
		t.raw("}")
	default:
		t.err = fmt.Errorf("%s left over", client.Plural(len(t.in), "byte"))
	}
	return t
}

func (t *avroTranscoder) fail(err error) { t.err, t.in = cmp.Or(t.err, err), nil }

func (t *avroTranscoder) long() int64 {
	n, size := binary.Varint(t.in)
	if size <= 0 {
		t.fail(errors.New("a number is truncated or too long"))
		return 0
	}
	t.in = t.in[size:]
	return n
}

func (t *avroTranscoder) take(n int64) (data []byte) {
	if n < 0 || n > int64(len(t.in)) {
		t.fail(io.ErrUnexpectedEOF)
		return nil
	}
	data, t.in = t.in[:n], t.in[n:]
	return data
}

func (t *avroTranscoder) value(of *avro.Type, depth int) {
	if depth > maxDepth || len(t.out) > t.limit {
		t.fail(errors.New("the decoded value is too large or too deeply nested"))
	}
	if t.err != nil {
		return
	}
	switch of.Kind {
	case avro.Null:
		t.raw("null")
	case avro.Boolean:
		if b := t.take(1); t.err == nil && b[0] <= 1 {
			t.out = strconv.AppendBool(t.out, b[0] == 1)
		} else {
			t.fail(errors.New("invalid boolean"))
		}
	case avro.Int, avro.Long:
		t.integer(of, t.long())
	case avro.Float:
		if b := t.take(4); t.err == nil {
			t.float(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32)
		}
	case avro.Double:
		if b := t.take(8); t.err == nil {
			t.float(math.Float64frombits(binary.LittleEndian.Uint64(b)), 64)
		}
	case avro.String:
		t.text(t.take(t.long()))
	case avro.Bytes:
		t.bytes(of, t.take(t.long()))
	case avro.Fixed:
		t.bytes(of, t.take(int64(of.Size)))
	case avro.Enum:
		if i := t.long(); i >= 0 && i < int64(len(of.Symbols)) {
			t.string(of.Symbols[i])
		} else {
			t.undecodedNumber("enum "+of.Name[strings.LastIndexByte(of.Name, '.')+1:]+" has no symbol at this index", i)
		}
	case avro.Array:
		t.raw("[")
		t.blocks(t.comma, of.Element, depth)
		t.raw("]")
	case avro.Map:
		t.raw("{")
		t.blocks(t.mapKey, of.Element, depth)
		t.raw("}")
	case avro.Union:
		t.union(of, depth)
	default:
		t.record(of, depth)
	}
}

func (t *avroTranscoder) record(of *avro.Type, depth int) {
	t.raw("{")
	if t.named && acceptsTypeMember(of) {
		t.key(typeMember)
		t.string(of.Name)
	}
	for _, field := range of.Fields {
		t.key(field.Name)
		t.value(field.Type, depth+1)
	}
	t.raw("}")
}

// blocks writes the elements of an array or map, each after a call of prefix.
func (t *avroTranscoder) blocks(prefix func(), element *avro.Type, depth int) {
	for n := t.long(); n != 0; n = t.long() {
		if n < 0 {
			n = -n
			t.long() // the block's size in bytes
		}
		for ; n > 0 && t.err == nil; n-- {
			prefix()
			t.value(element, depth+1)
		}
	}
}

func (t *avroTranscoder) mapKey() { t.dataKey(string(t.take(t.long()))) }

func (t *avroTranscoder) integer(of *avro.Type, n int64) {
	if of.Kind == avro.Int && n != int64(int32(n)) {
		t.undecodedNumber("the number is too large for an int", n)
		return
	}
	at, layout := avroTime(of.Logical, n)
	if layout != "" && at.Year() >= 1 && at.Year() <= 9999 {
		if t.hasReadable = true; t.readable {
			t.string(at.Format(layout))
			return
		}
	}
	t.out = strconv.AppendInt(t.out, n, 10)
}

// avroTime interprets a number by its logical type. The layout is empty if the number is not a valid date or time.
func avroTime(logical string, n int64) (at time.Time, layout string) {
	const day = 24 * 60 * 60
	logical, local := strings.CutPrefix(logical, "local-")
	kind, unit, _ := strings.Cut(logical, "-")
	switch unit {
	case "millis":
		at, layout = time.UnixMilli(n), "15:04:05.000"
	case "micros":
		at, layout = time.UnixMicro(n), "15:04:05.000000"
	case "nanos":
		at, layout = time.Unix(0, n), "15:04:05.000000000"
	}
	switch {
	case kind == "date":
		at, layout = time.Unix(n*day, 0), time.DateOnly
	case kind == "timestamp" && local:
		layout = "2006-01-02T" + layout
	case kind == "timestamp":
		layout = "2006-01-02T" + layout + "Z"
	case n < 0 || at.Unix() >= day:
		layout = ""
	}
	return at.UTC(), layout
}

func (t *avroTranscoder) bytes(of *avro.Type, data []byte) {
	if t.err != nil {
		return
	}
	switch of.Logical {
	case "decimal":
		t.decimal(data, int64(of.Scale))
	case "big-decimal":
		inner := avroTranscoder{in: data}
		if unscaled, scale := inner.take(inner.long()), inner.long(); inner.err == nil && len(inner.in) == 0 {
			t.decimal(unscaled, scale)
		} else {
			t.undecoded("invalid big-decimal", data)
		}
	case "uuid":
		t.string(formatUUID(data))
	case "duration":
		part := binary.LittleEndian.Uint32
		t.out = fmt.Appendf(t.out, `{"months":%d,"days":%d,"milliseconds":%d}`, part(data), part(data[4:]), part(data[8:]))
	default: // Avro's JSON encoding has one code point for each byte
		t.raw(`"`)
		for _, b := range data {
			t.char(rune(b), b > '~')
		}
		t.raw(`"`)
	}
}
