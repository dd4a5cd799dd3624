package wire

import (
	"fmt"
	"strconv"
	"strings"
)

// Shape has the fields of a structure that kmsg decodes, in all of its versions.
type Shape []shape

// ParseShape reads a shape. An element of it is
//
//	i8 i16 i32 i64 uuid str bytes   a field of this type; a boolean is an i8
//	[x]                             an array of x
//	{…}                             a structure, which ends with its tagged fields in a flexible version
//	?{…}                            a structure that may be null
//
// and @4 or @2-7 after a field gives its first, and last, version. Shapes are constants of the program, so a mistake in one is a
// panic when the program starts.
func ParseShape(text string) Shape {
	p := shapeParser{text: text}
	return p.fields("")
}

// shapes has the requests that kmsg decodes, in the versions of the API table. None of them has a tagged field that this broker
// knows. Source: the message schemas of Kafka 4.4.
var shapes = map[int16]string{
	2:  "i32 i8@2 [{str [{i32 i32@4 i64}]}] i32@10",
	3:  "[{uuid@10 str}] i8@4 i8@8-10 i8@8",
	8:  "str i32 str str@7 i64@2-4 [{str@0-9 uuid@10 [{i32 i64 i32@6 str}]}]",
	9:  "str@0-7 [{str [i32]}]@0-7 [{str str@9 i32@9 [{str@8-9 uuid@10 [i32]}]}]@8 i8@7",
	10: "str@0-3 i8@1 [str]@4",
	11: "str i32 i32@1 str str@5 str [{str bytes}] str@8",
	12: "str i32 str str@3",
	13: "str str@0-2 [{str str str@5}]@3",
	14: "str i32 str str@3 str@5 str@5 [{str bytes}]",
	15: "[str] i8@3",
	16: "[str]@4 [str]@5",
	17: "str",
	18: "str@3 str@3 str@5 i32@5",
	19: "[{str i32 i16 [{i32 [i32]}] [{str str}]}] i32 i8@1",
	20: "[str]@0-5 [{str uuid}]@6 i32",
	21: "[{str [{i32 i64}]}] i32",
	22: "str i32 i64@3 i16@3",
	23: "i32@3 [{str [{i32 i32 i32}]}]",
	24: "str@0-3 i64@0-3 i16@0-3 [{str [i32]}]@0-3 [{str i64 i16 i8 [{str [i32]}]}]@4",
	25: "str i64 i16 str",
	26: "str i64 i16 i8",
	27: "[{i64 i16 i8 [{str [i32]}] i32 i8@2}]",
	28: "str str i64 i16 i32@3 str@3 str@3 [{str@0-5 uuid@6 [{i32 i64 i32@2 str}]}]",
	29: "i8 str i8 str str i8 i8",
	30: "[{i8 str i8 str str i8 i8}]",
	31: "[{i8 str i8 str str i8 i8}]",
	32: "[{i8 str [str]}] i8@1 i8@3",
	33: "[{i8 str [{str str}]}] i8",
	34: "[{str [{str [i32]}]}]",
	35: "[{str [i32]}]",
	36: "bytes",
	37: "[{str i32 [{[i32]}]}] i32 i8",
	42: "[str]",
	43: "i8@1 [{str [i32]}] i32",
	44: "[{i8 str [{str i8 str}]}] i8",
	45: "i32 i8@1 [{str [{i32 [i32]}]}]",
	46: "i32 [{str [i32]}]",
	47: "str [{str [{i32}]}]",
	48: "[{str i8 str}] i8",
	49: "[{[{str str}] [{str i64 i8}]}] i8",
	50: "[{str}]",
	51: "[{str i8}] [{str i8 i32 bytes bytes}]",
	55: "[{str [{i32}]}]",
	57: "i32 [{str i16 i8}] i8@1",
	60: "i8 i8@1 i8@2",
	61: "[{str [i32]}]",
	64: "i32",
	65: "[str]",
	66: "[str] [i64] i64@1 str@2",
	68: "str str i32 str str i32 [str] str@1 str [{uuid [i32]}]",
	69: "[str] i8",
	71: "uuid",
	72: "uuid i32 i8 i8 bytes",
	74: "[i8]@1",
	75: "[{str}] i32 ?{str i32}",
	76: "str str i32 str [str]",
	77: "[str] i8",
	78: "str str i32 i32 i32 i32 i32 i32 i8@2 i8@2 " + acknowledgements + " [{uuid [i32]}]",
	79: "str str i32 i8@2 " + acknowledgements,
	88: "str str i32 i32 str str i32 ?{i32 [{str [str] [str] " + topicInfos + " [str] " + topicInfos + " [{[i16] [i16] [i16]}]}]} " +
		"[{str [i32]}] [{str [i32]}] [{str [i32]}] str ?{str i16} [{str str}] [{str i32 i64}] [{str i32 i64}] i8",
	89: "[str] i8 i8@1",
	90: "[{str [{str [i32]}]}]",
	91: "str [{str [{i32 i64}]}]",
	92: "str [{str}]",
	93: "str str i32 {[{str [" + processorNode + "]}] [{" + processorNode + " " + processorNode + "}]}",
}

// Parts that repeat in the requests of streams groups.
const (
	topicInfos    = "[{str i32 i16 [{str str}]}]"
	processorNode = "{str i8 [str] str [str] [str]}"
)

// acknowledgements is the topics of ShareFetch and ShareAcknowledge. The array with a type for each record counts as
// bytes, which it equals in encoding and in memory.
const acknowledgements = "[{uuid [{i32 [{i64 i64 bytes}]}]}]"

// kind is the type of a field.
type kind int8

const (
	fixed kind = iota // of size bytes
	str
	byteString
	array
	structure
	nullable // structure, behind a byte that says whether there is one
)

// shape is one field.
type shape struct {
	kind        kind
	size        int // of a fixed one
	since, last int16
	of          []shape // the fields of a structure, the one element of an array
}

// compiled has the parsed shapes, by key.
var compiled = compile()

func compile() (all [MaxKey + 1]Shape) {
	for key, text := range shapes {
		all[key] = ParseShape(text)
	}
	return all
}

// shapeParser reads a shape.
type shapeParser struct{ text string }

func (p *shapeParser) next(s string) bool {
	rest, ok := strings.CutPrefix(p.text, s)
	p.text = rest
	return ok
}

func (p *shapeParser) fields(end string) (all []shape) {
	for p.text != "" && !(end != "" && p.next(end)) {
		all = append(all, p.field())
		p.next(" ")
	}
	return all
}

func (p *shapeParser) field() shape {
	f := shape{last: 1<<15 - 1}
	switch {
	case p.next("["):
		f.kind, f.of = array, p.fields("]")
	case p.next("{"):
		f.kind, f.of = structure, p.fields("}")
	case p.next("?{"):
		f.kind, f.of = nullable, p.fields("}")
	case p.next("str"):
		f.kind = str
	case p.next("bytes"):
		f.kind = byteString
	case p.next("uuid"):
		f.size = 16
	case p.next("i8"):
		f.size = 1
	case p.next("i16"):
		f.size = 2
	case p.next("i32"):
		f.size = 4
	case p.next("i64"):
		f.size = 8
	default:
		panic("wire: unexpected text in a request shape: " + strconv.Quote(p.text))
	}
	if p.next("@") {
		f.since = p.version()
		if p.next("-") {
			f.last = p.version()
		}
	}
	return f
}

func (p *shapeParser) version() int16 {
	end := strings.IndexFunc(p.text, func(r rune) bool { return r < '0' || r > '9' })
	if end < 0 {
		end = len(p.text)
	}
	n, err := strconv.ParseInt(p.text[:end], 10, 16)
	if err != nil {
		panic("wire: invalid version in a request shape: " + err.Error())
	}
	p.text = p.text[end:]
	return int16(n)
}

// maxElements bounds the elements of all arrays of one request that kmsg decodes. An empty name takes one byte, and its part of
// the response a few hundred.
const maxElements = 100_000

// CheckBody is Shape.Check for the body of a request.
func CheckBody(key, version int16, body []byte) (elements int, err error) {
	if key < 0 || key > MaxKey || compiled[key] == nil {
		return 0, fmt.Errorf("%w: unknown API key %d", ErrMalformed, key)
	}
	return compiled[key].Check(body, version, Flexible(key, version))
}

// Check checks bytes before kmsg decodes them. Every field must be there. No array and no set of tagged fields may claim more
// elements than the remaining bytes can hold, and all arrays together have at most maxElements. Check returns their number;
// each tagged field counts as an element too, because kmsg makes a map for them. Bytes after the last field are ignored, as in
// Kafka.
//
// kmsg itself checks only arrays, and with one byte for each element. If a request claims four billion tagged fields, it loops
// four billion times.
func (s Shape) Check(body []byte, version int16, flexible bool) (elements int, err error) {
	w := walk{r: Reader{B: body}, version: version, flexible: flexible}
	w.fields(s)
	return w.elements, w.r.err
}

// walk is one walk through a body.
type walk struct {
	r        Reader
	version  int16
	flexible bool
	elements int
}

// fields walks a structure.
func (w *walk) fields(all []shape) {
	for i := range all {
		if w.has(&all[i]) {
			w.field(&all[i])
		}
	}
	if w.flexible {
		w.count(w.r.Tags(nil))
	}
}

// count adds n elements.
func (w *walk) count(n int) {
	w.elements += max(n, 0)
	if w.elements > maxElements {
		w.r.fail(fmt.Errorf("%w: more than %d elements in one request", ErrTooMany, maxElements))
	}
}

func (w *walk) has(f *shape) bool { return w.version >= f.since && w.version <= f.last }

func (w *walk) field(f *shape) {
	switch f.kind {
	case fixed:
		w.r.Span(f.size)
	case str:
		w.r.String(w.flexible)
	case byteString:
		w.r.Bytes(w.flexible)
	case array:
		n := w.r.Array(w.flexible, w.least(&f.of[0]))
		w.count(n)
		for ; n > 0 && w.r.err == nil; n-- {
			w.field(&f.of[0])
		}
	case structure:
		w.fields(f.of)
	case nullable:
		if w.r.Int8() >= 0 {
			w.fields(f.of)
		}
	}
}

// least is the smallest number of bytes that a field takes.
func (w *walk) least(f *shape) (n int) {
	switch {
	case f.kind == fixed:
		return f.size
	case f.kind == nullable, f.kind != structure && w.flexible:
		return 1
	case f.kind == str:
		return 2
	case f.kind != structure:
		return 4
	}
	for i := range f.of {
		if w.has(&f.of[i]) {
			n += w.least(&f.of[i])
		}
	}
	if w.flexible {
		n++
	}
	return n
}
