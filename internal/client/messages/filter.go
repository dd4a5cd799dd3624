package messages

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/serde"
)

// Criteria select records. A record must meet all of them, each in at least one of the searched parts.
type Criteria struct {
	Text   string   // ignoring case
	Regexp string   // in RE2 syntax
	Fields []string // conditions on JSON, such as user.id=7 && (total>100 || vip=true)
	In     string   // one of Parts; "" means all

	Tombstones bool // only records with a null value
}

// Parts are the values of Criteria.In.
var Parts = []string{"all", "key", "value", "headers"}

// Filter is the compiled form of Criteria. It is safe for concurrent use, and a nil Filter matches all records.
type Filter struct {
	match    predicate
	warnings []string
}

type predicate func(*serde.Decoded) bool

// Compile returns nil if the criteria are empty.
func (c Criteria) Compile() (*Filter, error) {
	in := cmp.Or(c.In, "all")
	if !slices.Contains(Parts, in) {
		return nil, client.Invalidf("cannot search in %q; expected one of %s", in, strings.Join(Parts, ", "))
	}
	parts := scope{key: in == "all" || in == "key", value: in == "all" || in == "value", headers: in == "all" || in == "headers"}
	var conditions []predicate
	if c.Tombstones {
		conditions = append(conditions, func(d *serde.Decoded) bool { return d.Value.Data == nil })
	}
	if c.Text != "" {
		conditions = append(conditions, parts.anyText(containsShown(c.Text)))
	}
	if c.Regexp != "" {
		re, err := regexp.Compile(c.Regexp)
		if err != nil {
			return nil, client.Invalidf("invalid regular expression: %s", strings.TrimPrefix(err.Error(), "error parsing regexp: "))
		}
		conditions = append(conditions, parts.anyText(orUnescaped(matchRegexp(re))))
	}
	var warnings []string
	for _, expression := range c.Fields {
		condition, warning, err := parseExpression(expression, parts)
		if err != nil {
			return nil, err
		}
		if warning != "" {
			warnings = append(warnings, warning)
		}
		conditions = append(conditions, condition)
	}
	if len(conditions) == 0 {
		return nil, nil
	}
	return &Filter{allOf(conditions), warnings}, nil
}

// Warnings describes the conditions that may not mean what the user intended.
func (f *Filter) Warnings() []string {
	if f == nil {
		return nil
	}
	return f.warnings
}

// Match reports whether a record meets the criteria.
func (f *Filter) Match(d *serde.Decoded) bool { return f == nil || f.match(d) }

func allOf(list []predicate) predicate {
	return func(d *serde.Decoded) bool {
		return !slices.ContainsFunc(list, func(p predicate) bool { return !p(d) })
	}
}

func anyOf(list []predicate) predicate {
	return func(d *serde.Decoded) bool { return slices.ContainsFunc(list, func(p predicate) bool { return p(d) }) }
}

// scope is the parts of a record that are searched.
type scope struct{ key, value, headers bool }

func (s scope) anyPart(payload func(*serde.Payload) bool, header func(kgo.RecordHeader) bool) predicate {
	return func(d *serde.Decoded) bool {
		return s.key && d.Key.Data != nil && payload(&d.Key) || s.value && d.Value.Data != nil && payload(&d.Value) ||
			s.headers && slices.ContainsFunc(d.Headers, header)
	}
}

func (s scope) anyText(match func([]byte) bool) predicate {
	return s.anyPart(
		func(p *serde.Payload) bool { return inAnyForm(p, match) },
		func(h kgo.RecordHeader) bool { return match(h.Value) || match([]byte(h.Key)) },
	)
}

func inAnyForm(p *serde.Payload, match func([]byte) bool) bool {
	return match(p.Data) || p.Readable != nil && match(p.Readable) || p.Unwrapped != nil && inAnyForm(p.Unwrapped, match)
}
