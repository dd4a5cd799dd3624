package messages

import (
	"bytes"
	"cmp"
	"math/big"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/ops"
)

// field is a condition on a field of a JSON document, or on the header of that name.
type field struct {
	name     string
	path     string // the name in gjson's syntax
	operator string // "": the field exists
	operand  string
	contains func([]byte) bool // for the operator ~
}

// parseField reads PATH, or PATH followed by an operator and a value.
func parseField(expression string) (*field, error) {
	f := &field{name: expression}
	if i := strings.IndexAny(expression, "=!<>~"); i >= 0 {
		f.name, f.operator = expression[:i], expression[i:i+1]
		if strings.HasPrefix(expression[i+1:], "=") {
			f.operator += "="
		}
		f.operand = strings.TrimSpace(expression[i+len(f.operator):])
	}
	// JSONPath and jq start a path with $. and with a dot.
	f.name = strings.TrimPrefix(strings.TrimPrefix(strings.TrimSpace(f.name), "$."), ".")
	if f.name == "" || f.operator == "!" || f.operator == "~=" {
		return nil, ops.Invalidf("invalid field condition %q; expected a path, one of = != < <= > >= ~, and a value, such as user.id=7", expression)
	}
	if n := len(f.operand); n >= 2 && f.operand[0] == f.operand[n-1] && strings.ContainsRune(`"'`, rune(f.operand[0])) {
		f.operand = f.operand[1 : n-1]
	}
	f.path, f.contains = gjsonPath(f.name), containsFold(f.operand)
	return f, nil
}

// gjsonPath converts a.b[0].c[*].d. It escapes all else, so that a name such as @type is not taken for a modifier.
func gjsonPath(name string) string {
	const separator = "\x00"
	name = strings.NewReplacer(`\.`, ".", ".", separator, "[]", separator+"*", "[", separator, "]", "").Replace(name)
	// The elements of an array at the end of a path are compared anyway.
	steps := strings.Split(strings.TrimPrefix(strings.TrimSuffix(name, separator+"*"), separator), separator)
	for i, step := range steps {
		if steps[i] = gjson.Escape(step); step == "*" {
			steps[i] = "#"
		}
	}
	return strings.Join(steps, ".")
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
			order, ok := compareValues(value, f.operand)
			equal = ok && order == 0
		}
		return equal == (f.operator != "!=")
	}
	order, ok := compareValues(value, f.operand)
	return ok && strings.IndexByte(f.operator, "<=>"[order+1]) >= 0
}

// compareValues orders two numbers or two strings. Integers are compared exactly: ids exceed a float's precision.
func compareValues(a, b string) (order int, ok bool) {
	x, errX := strconv.ParseFloat(a, 64)
	y, errY := strconv.ParseFloat(b, 64)
	switch {
	case errX != nil || errY != nil:
		return strings.Compare(a, b), errY != nil && a != "null"
	case x != y:
		return cmp.Compare(x, y), true
	}
	i, okI := new(big.Int).SetString(a, 10)
	j, okJ := new(big.Int).SetString(b, 10)
	if okI && okJ {
		return i.Cmp(j), true
	}
	return 0, true
}
