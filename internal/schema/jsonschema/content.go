package jsonschema

import (
	"maps"
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// A content model is what a schema does with the properties or items that it does not declare. An open model accepts any, a
// closed one accepts none, and a partially open one applies a schema to them.

// undeclared returns the schema of additionalProperties or additionalItems, or nil if the keyword is absent or true.
func undeclared(n *node) *node {
	if n == nil || n.source.Literal() == "true" {
		return nil
	}
	return n
}

// member compares a property or an item that only one side declares. The other side's model is its schema for it: nil if the
// model is open. The noun is PROPERTY or ITEM.
func (c *comparer) member(noun string, reader, writer, model *node) bool {
	switch {
	case reader == nil && (model == nil || writer.never), writer == nil && model != nil && model.never:
		return true
	case reader == nil && model.never:
		return c.Conflict(noun+"_REMOVED_FROM_CLOSED_CONTENT_MODEL", "has a closed content model, and lacks a declaration of {writer}", "")
	case reader == nil:
		return c.reads(model, writer) ||
			c.Conflict(noun+"_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", "lacks a declaration of {writer} that its content model does not cover", "")
	case model == nil:
		return c.shapeOf(reader).aspect == anything ||
			c.Conflict(noun+"_ADDED_TO_OPEN_CONTENT_MODEL", "restricts a value that the open content model of {writer} leaves free", "")
	}
	return c.reads(reader, model) ||
		c.Conflict(noun+"_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", "restricts a value more than the content model of {writer} does", "")
}

// additional compares additionalProperties or additionalItems. The noun is PROPERTIES or ITEMS.
func (c *comparer) additional(keyword, noun string, reader, writer *node) bool {
	switch reader, writer = undeclared(reader), undeclared(writer); {
	case reader == nil || writer != nil && writer.never:
		return true
	case reader.never:
		return c.narrows(keyword, "ADDITIONAL_"+noun+"_REMOVED")
	case writer == nil:
		return c.narrows(keyword, "ADDITIONAL_"+noun+"_NARROWED")
	}
	return c.readsAt(keyword, reader, writer)
}

func (c *comparer) arrays(reader, writer *arrayRules) bool {
	if reader == nil {
		return true
	}
	if writer == nil {
		writer = &arrayRules{count: unbounded}
	}
	ok := true
	if undeclared(reader.items) != nil && writer.items == nil {
		ok = c.narrows("items", "SCHEMA_ADDED")
	} else if undeclared(reader.items) != nil {
		ok = c.readsAt("items", reader.items, writer.items)
	}
	for i := 0; i < max(len(reader.tuple), len(writer.tuple)) && c.Spend(1); i++ {
		ok = c.At("items/"+strconv.Itoa(i), func() bool {
			switch {
			case i >= len(reader.tuple):
				return c.member("ITEM", nil, writer.tuple[i], undeclared(reader.additionalItems))
			case i >= len(writer.tuple):
				return c.member("ITEM", reader.tuple[i], nil, undeclared(writer.additionalItems))
			}
			return c.reads(reader.tuple[i], writer.tuple[i])
		}) && ok
	}
	return all(ok, c.additional("additionalItems", "ITEMS", reader.additionalItems, writer.additionalItems),
		c.span("Items", reader.count, writer.count),
		!reader.unique || writer.unique || c.narrows("uniqueItems", "UNIQUE_ITEMS_ADDED"))
}

func (c *comparer) objects(reader, writer *objectRules) bool {
	if reader == nil {
		return true
	}
	if writer == nil {
		writer = &objectRules{size: unbounded}
	}
	if !c.Spend(len(reader.properties) + len(writer.properties) + len(reader.dependentRequired) + len(reader.dependentSchemas)) {
		return false
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(reader.properties)), maps.Keys(writer.properties))
	slices.Sort(names)
	ok := true
	for _, name := range slices.Compact(names) {
		ok = c.At("properties", func() bool { return c.At(name, func() bool { return c.property(name, reader, writer) }) }) && ok
	}
	return all(ok, c.At("dependencies", func() bool { return c.dependencies(reader, writer) }),
		c.additional("additionalProperties", "PROPERTIES", reader.additional, writer.additional),
		c.span("Properties", reader.size, writer.size))
}

func (c *comparer) property(name string, reader, writer *objectRules) bool {
	r, w := reader.properties[name], writer.properties[name]
	needed := r != nil && holds(reader.required, name) && !hasDefault(r)
	switch {
	case r == nil:
		return c.member("PROPERTY", nil, w, c.model(reader, name))
	case w != nil:
		return all(!needed || holds(writer.required, name) ||
			c.Conflict("REQUIRED_ATTRIBUTE_ADDED", "requires a property without a default that is optional in {writer}", ""), c.reads(r, w))
	}
	model := c.model(writer, name)
	return all(c.member("PROPERTY", r, nil, model), !needed || model == nil ||
		c.Conflict("REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", "requires a property without a default that {writer} lacks", ""))
}

func holds(sorted []string, name string) bool {
	_, found := slices.BinarySearch(sorted, name)
	return found
}

func hasDefault(n *node) bool { return n.source.Get("default").Kind() != input.Absent }

// model returns the schema for an undeclared property, or nil if the content model is open. Confluent treats a model with
// patternProperties as closed to the names that it has no schema for.
func (c *comparer) model(r *objectRules, name string) *node {
	for i := 0; i < len(r.patternProperties) && c.Spend(1); i++ {
		if ok, err := c.match(r.patternProperties[i].pattern, name); ok {
			return r.patternProperties[i].schema
		} else if err != nil {
			c.Abort(err)
		}
	}
	if undeclared(r.additional) == nil && r.patternProperties != nil {
		return &node{never: true}
	}
	return undeclared(r.additional)
}

func (c *comparer) dependencies(reader, writer *objectRules) bool {
	ok := true
	for _, name := range slices.Sorted(maps.Keys(reader.dependentRequired)) {
		r, w := reader.dependentRequired[name], writer.dependentRequired[name]
		shared := len(slices.DeleteFunc(slices.Clone(r), func(needed string) bool { return !holds(w, needed) }))
		switch {
		case !c.Spend(len(r)) || shared == len(r):
		case w == nil:
			ok = c.narrows(name, "DEPENDENCY_ARRAY_ADDED")
		case shared == len(w):
			ok = c.narrows(name, "DEPENDENCY_ARRAY_EXTENDED")
		default:
			ok = c.narrows(name, "DEPENDENCY_ARRAY_CHANGED")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(reader.dependentSchemas)) {
		if w := writer.dependentSchemas[name]; w == nil {
			ok = c.narrows(name, "DEPENDENCY_SCHEMA_ADDED")
		} else {
			ok = c.readsAt(name, reader.dependentSchemas[name], w) && ok
		}
	}
	return ok
}
