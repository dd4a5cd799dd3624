package messages

import (
	"bytes"
	"cmp"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/serde"
)

// field is a condition on a field of a JSON document, or on the header of that name.
type field struct {
	name     string
	path     string // the name in gjson's syntax
	operator string // "": the field exists
	operand  string
	contains func([]byte) bool // for the operator ~

	number  float64   // the operand, or NaN
	instant time.Time // the operand, or zero
}

func newField(name, operator, operand string) *field {
	f := &field{name: name, path: gjsonPath(name), operator: operator, operand: operand, contains: containsFold(operand)}
	f.number = parseNumber(operand)
	f.instant, _ = client.ParseDate(operand)
	return f
}

func parseNumber(s string) float64 {
	n, err := strconv.ParseFloat(s, 64)
	if err != nil {
		return math.NaN()
	}
	return n
}

// gjsonPath converts a.b[0].c[*].d. It escapes all else, so that a name such as @type is not taken for a modifier.
func gjsonPath(name string) string {
	const separator = "\x00"
	name = strings.NewReplacer(`\.`, ".", ".", separator, "[]", separator+"*", "[", separator, "]", "").Replace(name)
	// The elements of an array at the end of a path are compared anyway.
	steps := strings.Split(strings.TrimPrefix(strings.TrimSuffix(name, separator+"*"), separator), separator)
	for i, step := range steps {
		steps[i] = gjson.Escape(step)
		if step == "*" {
			steps[i] = "#"
		}
	}
	return strings.Join(steps, ".")
}

// inPayload compares an Avro date or time in the form of the operand: as a number, or as text.
// The path may include or omit the name of a union's branch.
func (f *field) inPayload(p *serde.Payload) bool {
	switch exists := (field{path: f.path}); {
	case p.Unwrapped != nil && exists.inJSON(p.Unwrapped.Shown()):
		return f.inPayload(p.Unwrapped)
	case p.Readable != nil && f.operator == "~":
		return f.inJSON(p.Data) || f.inJSON(p.Readable)
	case math.IsNaN(f.number):
		return f.inJSON(p.Shown())
	}
	return f.inJSON(p.Data)
}

func (f *field) inJSON(document []byte) bool {
	document = bytes.TrimSpace(document)
	if len(document) == 0 || document[0] != '{' && document[0] != '[' {
		return false
	}
	const maxNesting = 8
	return f.matches(gjson.GetBytes(document, f.path), maxNesting)
}

func (f *field) inHeader(h kgo.RecordHeader) bool {
	if h.Key == f.name {
		return f.compare(string(h.Value), false)
	}
	return f.inJSON(h.Value)
}

// matches tests a value, or each element of an array down to the given depth.
func (f *field) matches(value gjson.Result, depth int) (found bool) {
	switch {
	case f.operator == "" && !strings.Contains(f.path, "#."): // a wildcard yields an array even without a match
		return value.Exists()
	case value.IsArray() && depth > 0:
		value.ForEach(func(_, element gjson.Result) bool {
			found = f.matches(element, depth-1)
			return !found
		})
		return found
	case value.Type == gjson.String:
		return f.compare(value.Str, false)
	}
	return value.Exists() && f.compare(value.Raw, value.Type == gjson.Number)
}

// compare applies the operator. A string equals only the same string, but is ordered as a number if the operand is
// one, because Protobuf writes 64-bit integers as strings.
func (f *field) compare(value string, isNumber bool) bool {
	switch f.operator {
	case "":
		return true
	case "~":
		return f.contains([]byte(value))
	case "=", "==", "!=":
		equal := value == f.operand
		if !equal && isNumber {
			order, ok := f.order(value, isNumber)
			equal = ok && order == 0
		}
		return equal == (f.operator != "!=")
	}
	order, ok := f.order(value, isNumber)
	return ok && strings.IndexByte(f.operator, "<=>"[order+1]) >= 0
}

// order compares a value to the operand as numbers, times or strings. Numbers without an exponent are compared
// exactly, because IDs and decimals exceed a float's precision.
func (f *field) order(value string, isNumber bool) (order int, ok bool) {
	if !f.instant.IsZero() {
		if at, ok := client.ParseDate(value); ok {
			return at.Compare(f.instant), true
		}
	}
	if math.IsNaN(f.number) {
		return strings.Compare(value, f.operand), !isNumber && value != "null"
	}
	if n := parseNumber(value); n != f.number {
		return cmp.Compare(n, f.number), !math.IsNaN(n)
	}
	if strings.ContainsAny(value+f.operand, "eEpP") {
		return 0, true
	}
	i, okI := new(big.Rat).SetString(value)
	j, okJ := new(big.Rat).SetString(f.operand)
	if okI && okJ {
		return i.Cmp(j), true
	}
	return 0, true
}
