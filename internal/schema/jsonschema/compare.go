package jsonschema

import (
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// Compare records why s may reject documents that writer accepts, with the verdicts of Confluent. Like Confluent, it does not
// compare if, then, else, contains, propertyNames and the unevaluated keywords.
func (s *Schema) Compare(writer *Schema, in *input.Comparison) {
	c := comparer{Comparison: in, parts: map[shape][]shape{}}
	c.reads(s.root, writer.root)
}

type comparer struct {
	*input.Comparison
	matcher
	memo  input.Memo[shape]
	parts map[shape][]shape
}

func all(verdicts ...bool) bool { return !slices.Contains(verdicts, false) }

func (c *comparer) reads(reader, writer *node) bool {
	return c.covers(c.shapeOf(reader), c.shapeOf(writer))
}

func (c *comparer) readsAt(segment string, reader, writer *node) bool {
	return c.At(segment, func() bool { return c.reads(reader, writer) })
}

// narrows records a keyword with which the reader accepts less.
func (c *comparer) narrows(keyword, kind string) bool {
	return c.At(keyword, func() bool { return c.Conflict(kind, "accepts less than {writer}", "") })
}

func (c *comparer) covers(reader, writer shape) bool {
	const steps = 4 // a pair takes more memory than in the other formats
	return c.Spend(steps) && c.memo.Check(c.Comparison, reader, writer, func() bool { return c.compare(reader, writer) })
}

func (c *comparer) tryAt(segment string, reader, writer shape) bool {
	return c.Try(func() bool { return c.At(segment, func() bool { return c.covers(reader, writer) }) })
}

// isConnectBytes reports whether a schema may change its type. Kafka Connect's converter has written decimals both as strings and
// as numbers. The types of a list do not qualify, because each would then cover any other.
func isConnectBytes(n *node) bool {
	return n.source.Get("connect.type").Text() == "bytes" && n.source.Get("type").Kind() != input.Array
}

func (c *comparer) compare(reader, writer shape) bool {
	r, w := reader.node, writer.node
	regroups := r.resource != nil && r.resource.draft >= draft2019
	isNumber := func(s shape) bool { return s.aspect == "number" || s.aspect == "integer" }
	switch {
	case reader.aspect == anything || writer.aspect == nothing:
		return true
	case regroups && c.coversRegrouped(reader, writer):
		return true
	case regroups && reader.aspect == "oneOf" && c.overlapsAtConst(reader, writer):
		return c.narrows("oneOf", "COMBINED_TYPE_SUBSCHEMAS_CHANGED")
	case reader.criterion() != "" && writer.criterion() != "":
		return c.combinations(reader, writer)
	case c.coversPart(reader, writer):
		return true
	case isNumber(reader) && isNumber(writer):
		return all(c.numbers(r.numberRules, w.numberRules),
			reader.aspect == "number" || writer.aspect == "integer" || c.Conflict("TYPE_NARROWED", "accepts only integers, unlike {writer}", ""))
	case reader.aspect != writer.aspect:
		if isConnectBytes(r) && isConnectBytes(w) {
			return true
		}
		c.Conflict("TYPE_CHANGED", "has another type than {writer}", "")
		c.Explain(func() { c.findCause(reader, []shape{writer}) })
		return false
	}
	switch reader.aspect {
	case "string":
		return c.strings(r.stringRules, w.stringRules)
	case "array":
		return c.arrays(r.arrayRules, w.arrayRules)
	case "object":
		return c.objects(r.objectRules, w.objectRules)
	case "enum":
		return c.values("enum", r.enum, w.enum)
	case "const":
		return c.values("const", r.constant, w.constant)
	case "not":
		return c.tryAt("not", c.shapeOf(w.not), c.shapeOf(r.not)) || c.narrows("not", "NOT_TYPE_EXTENDED")
	}
	return true
}

// coversRegrouped accepts a typed enum that becomes an alternative, and an enum that gains the type of its values. From draft
// 2019-09 on, Confluent accepts these changes, because it treats each aspect of an alternative as a separate alternative. The same
// method would also accept readers that reject old documents.
func (c *comparer) coversRegrouped(reader, writer shape) bool {
	switch {
	case reader.aspect == "anyOf" && writer.aspect == aspects && c.coversPart(reader, writer):
		return true
	case !writer.listsValues():
		return false
	case reader.aspect == "anyOf" || reader.aspect == "oneOf" && writer.aspect != aspects:
		parts := c.partsOf(reader)
		isRegrouped := func(part shape) bool { return part.aspect == aspects && part.listsValues() }
		return c.Spend(len(parts)) && slices.ContainsFunc(parts, isRegrouped) && c.acceptsValues(reader.node, writer)
	}
	return reader.aspect == aspects && writer.aspect != aspects && c.acceptsValues(reader.node, writer)
}

// overlapsAtConst reports whether a oneOf rejects a const of the writer although coversRegrouped accepts it for one alternative.
// Confluent ignores overlapping alternatives, but it matches a const only with another const.
func (c *comparer) overlapsAtConst(reader, writer shape) bool {
	readers, writers := slices.Clone(c.partsOf(reader)), append([]shape{writer}, c.partsOf(writer)...)
	if !c.Spend(len(readers) + len(writers)) {
		return false
	}
	regrouped := slices.DeleteFunc(readers, func(part shape) bool { return part.aspect != aspects || part.node.constant != nil })
	return slices.ContainsFunc(writers, func(value shape) bool {
		accepts := func(s shape) bool { return c.Spend(1) && c.acceptsValues(s.node, value) }
		return value.aspect == "const" && c.Spend(1) && slices.ContainsFunc(regrouped, accepts) && accepts(writer) && !accepts(reader)
	})
}

// listsValues reports whether a shape is or includes an enum or a const.
func (s shape) listsValues() bool {
	return s.aspect == "enum" || s.aspect == "const" || s.aspect == aspects && (s.node.enum != nil || s.node.constant != nil)
}

// acceptsValues reports whether a schema accepts all values that a shape lists and accepts.
func (c *comparer) acceptsValues(reader *node, listed shape) bool {
	values := []*input.Value{listed.node.source.Get("const")}
	if listed.aspect != "const" && listed.node.enum != nil {
		values = listed.node.source.Get("enum").Items()
	}
	budget := input.PayloadSteps(len(values))
	v := validator{matcher: c.matcher, steps: budget}
	rejects := slices.ContainsFunc(values, func(value *input.Value) bool {
		return !v.accepts(reader, value, nil) && (listed.aspect != aspects || v.accepts(listed.node, value, nil))
	})
	c.matcher = v.matcher // its limit applies to the whole comparison
	return c.Spend(budget-v.steps) && v.err == nil && !rejects
}

// coversPart handles a pair of which one side is a combination. One alternative of the reader, or one condition of the writer,
// is enough.
func (c *comparer) coversPart(reader, writer shape) bool {
	if parts := c.partsOf(reader); len(parts) == 1 || reader.criterion() != "allOf" && parts != nil {
		return slices.ContainsFunc(parts, func(part shape) bool { return c.tryAt(reader.criterion(), part, writer) })
	}
	parts := c.partsOf(writer)
	return (len(parts) == 1 || writer.criterion() == "allOf") &&
		slices.ContainsFunc(parts, func(part shape) bool { return c.tryAt(writer.criterion(), reader, part) })
}

func (c *comparer) combinations(reader, writer shape) bool {
	readers, writers := c.partsOf(reader), c.partsOf(writer)
	to, from := reader.criterion(), writer.criterion()
	widens := to == from || to == "anyOf" || len(writers) == 1 && (len(readers) == 1 || to == "oneOf") || len(readers) == 1 && from == "allOf"
	if !c.Spend(len(readers)+len(writers)) || !widens {
		return c.Conflict("COMBINED_TYPE_CHANGED", "combines subschemas in another way than {writer}", "")
	}
	pairs := match(len(writers), len(readers), func(i, j int) bool { return c.tryAt(from, readers[j], writers[i]) }, func() bool { return c.Spend(1) })
	ok := all(
		len(readers) <= len(writers) || to != "allOf" || c.Conflict("PRODUCT_TYPE_EXTENDED", "has more conditions than {writer}", ""),
		len(readers) >= len(writers) || from == "allOf" || c.Conflict("SUM_TYPE_NARROWED", "has fewer alternatives than {writer}", ""),
		pairs == min(len(readers), len(writers)) || c.Conflict("COMBINED_TYPE_SUBSCHEMAS_CHANGED", "has no compatible subschema for one of {writer}", ""))
	if !ok {
		c.Explain(func() { c.findCause(reader, writers) })
	}
	return ok
}

// findCause records a conflict within a combination, so that the message names the property. It compares the first shape that
// no part of the reader covers with the part that has its type and its title.
func (c *comparer) findCause(reader shape, writers []shape) {
	parts := c.partsOf(reader)
	for _, writer := range writers {
		isCounterpart := func(part shape) bool {
			return part.aspect == writer.aspect && part.node.source.Get("title").Text() == writer.node.source.Get("title").Text()
		}
		i := slices.IndexFunc(parts, isCounterpart)
		if !c.Spend(len(parts)) {
			return
		}
		if i >= 0 && !slices.ContainsFunc(parts, func(part shape) bool { return c.tryAt(reader.criterion(), part, writer) }) {
			c.coversPartAt(reader, i, parts[i], writer)
			return
		}
	}
}

// coversPartAt compares a part of the reader. The part has a separate position only if a keyword lists it.
func (c *comparer) coversPartAt(reader shape, index int, part, writer shape) {
	if reader.aspect != reader.criterion() {
		c.covers(part, writer)
		return
	}
	c.At(reader.aspect+"/"+strconv.Itoa(index), func() bool { return c.covers(part, writer) })
}

func (c *comparer) values(keyword string, reader, writer map[string]bool) bool {
	shared := 0
	for key := range writer {
		if c.Spend(1+len(key)/64) && reader[key] {
			shared++
		}
	}
	switch shared {
	case len(writer):
		return true
	case len(reader):
		return c.narrows(keyword, "ENUM_ARRAY_NARROWED")
	}
	return c.narrows(keyword, "ENUM_ARRAY_CHANGED")
}

// unbounded is the span without keywords.
var unbounded = span{-1, -1}

// span compares the keywords "min" and "max" + noun.
func (c *comparer) span(noun string, reader, writer span) bool {
	bound := func(end string, reader, writer int, tighter bool, change string) bool {
		if writer < 0 {
			change = "ADDED"
		}
		return reader < 0 || writer >= 0 && !tighter || c.narrows(end+noun, strings.ToUpper(end+"_"+noun+"_"+change))
	}
	return all(bound("max", reader.max, writer.max, reader.max < writer.max, "DECREASED"),
		bound("min", reader.min, writer.min, reader.min > writer.min, "INCREASED"))
}

func (c *comparer) strings(reader, writer *stringRules) bool {
	if reader == nil {
		return true
	}
	if writer == nil {
		writer = &stringRules{length: unbounded}
	}
	ok := c.span("Length", reader.length, writer.length)
	switch {
	case reader.pattern == nil:
	case writer.pattern == nil:
		return c.narrows("pattern", "PATTERN_ADDED")
	case reader.pattern.text != writer.pattern.text:
		return c.narrows("pattern", "PATTERN_CHANGED")
	}
	return ok
}

func (c *comparer) numbers(reader, writer *numberRules) bool {
	if reader == nil {
		return true
	}
	if writer == nil {
		writer = &numberRules{}
	}
	bound := func(keyword, kind string, reader, writer *number) bool {
		switch lower := strings.HasSuffix(kind, "MINIMUM"); {
		case reader == nil:
		case writer == nil:
			return c.narrows(keyword, kind+"_ADDED")
		case lower && reader.rounded > writer.rounded:
			return c.narrows(keyword, kind+"_INCREASED")
		case !lower && reader.rounded < writer.rounded:
			return c.narrows(keyword, kind+"_DECREASED")
		}
		return true
	}
	return all(
		bound("maximum", "MAXIMUM", reader.maximum, writer.maximum),
		bound("minimum", "MINIMUM", reader.minimum, writer.minimum),
		bound("exclusiveMaximum", "EXCLUSIVE_MAXIMUM", reader.exclusiveMaximum, writer.exclusiveMaximum),
		bound("exclusiveMinimum", "EXCLUSIVE_MINIMUM", reader.exclusiveMinimum, writer.exclusiveMinimum),
		c.multiples(reader.multipleOf, writer.multipleOf))
}

func (c *comparer) multiples(reader, writer *number) bool {
	switch {
	case reader == nil || writer != nil && c.Spend(16) && divides(reader.exact, writer.exact):
		return true
	case writer == nil:
		return c.narrows("multipleOf", "MULTIPLE_OF_ADDED")
	case divides(writer.exact, reader.exact):
		return c.narrows("multipleOf", "MULTIPLE_OF_EXPANDED")
	}
	return c.narrows("multipleOf", "MULTIPLE_OF_CHANGED")
}
