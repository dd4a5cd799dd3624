package messages

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/ops"
)

// Criteria select records. A record must meet all of them, each in at least one of the searched parts.
type Criteria struct {
	Text   string   // ignoring case
	Regexp string   // in RE2 syntax
	Fields []string // conditions on JSON, such as user.id=7
	In     string   // one of Parts; "" means all
}

// Parts are the values of Criteria.In.
var Parts = []string{"all", "key", "value", "headers"}

// Filter is the compiled form of Criteria. It is safe for concurrent use, and a nil Filter matches all records.
type Filter struct {
	conditions          []condition
	key, value, headers bool
}

type condition struct {
	payload func([]byte) bool
	header  func(kgo.RecordHeader) bool
}

// Compile returns nil if the criteria are empty.
func (c Criteria) Compile() (*Filter, error) {
	in := cmp.Or(c.In, "all")
	if !slices.Contains(Parts, in) {
		return nil, ops.Invalidf("cannot search in %q; expected one of %s", in, strings.Join(Parts, ", "))
	}
	f := &Filter{key: in == "all" || in == "key", value: in == "all" || in == "value", headers: in == "all" || in == "headers"}
	if c.Text != "" {
		f.conditions = append(f.conditions, textCondition(containsFold(c.Text)))
	}
	if c.Regexp != "" {
		re, err := regexp.Compile(c.Regexp)
		if err != nil {
			return nil, ops.Invalidf("invalid regular expression: %s", strings.TrimPrefix(err.Error(), "error parsing regexp: "))
		}
		f.conditions = append(f.conditions, textCondition(matchRegexp(re)))
	}
	for _, expression := range c.Fields {
		field, err := parseField(expression)
		if err != nil {
			return nil, err
		}
		f.conditions = append(f.conditions, condition{field.inJSON, field.inHeader})
	}
	if len(f.conditions) == 0 {
		return nil, nil
	}
	return f, nil
}

// Match reports whether a record with the given decoded key and value meets the criteria.
func (f *Filter) Match(key, value []byte, headers []kgo.RecordHeader) bool {
	if f == nil {
		return true
	}
	for _, c := range f.conditions {
		met := f.key && key != nil && c.payload(key) || f.value && value != nil && c.payload(value) ||
			f.headers && slices.ContainsFunc(headers, c.header)
		if !met {
			return false
		}
	}
	return true
}

func textCondition(match func([]byte) bool) condition {
	return condition{match, func(h kgo.RecordHeader) bool { return match(h.Value) || match([]byte(h.Key)) }}
}
