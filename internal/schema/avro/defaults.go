package avro

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// A record's default inherits those of its fields, which can recurse forever, and unions multiply the work. A default beyond
// these limits is invalid.
const (
	maxDefaultDepth = 1000
	maxDefaultSteps = 4 << 20
)

// javaDouble matches the texts that Java's Double.valueOf accepts.
var javaDouble = regexp.MustCompile(`^[\x00- ]*[+-]?(NaN|Infinity|((\d+\.?\d*|\.\d+)([eE][+-]?\d+)?|` +
	`0[xX]([[:xdigit:]]+\.?[[:xdigit:]]*|\.[[:xdigit:]]+)[pP][+-]?\d+)[fFdD]?)[\x00- ]*$`)

func (f Field) hasQuotedNumber() bool {
	return f.Default.Kind() == input.String && f.Type.Kind.floating()
}

// ParsesInJava reports whether Java's parser accepts a field if it does not validate defaults. It still converts the text default of
// a float or a double.
func (f Field) ParsesInJava() bool {
	return !f.hasQuotedNumber() || javaDouble.MatchString(f.Default.Text())
}

// DefaultCheck validates the defaults of one schema as Java's parser does, which checks only the JSON type of a symbol or of a
// fixed value. The zero value is ready for use.
type DefaultCheck struct{ steps int }

// Valid reports whether a field has no default, or one of its type.
func (c *DefaultCheck) Valid(f Field) bool {
	return f.Default == nil || c.fitsField(f, nil, 0)
}

// fitsField checks the value of a field, or its default if the value is nil.
func (c *DefaultCheck) fitsField(f Field, v *input.Value, depth int) bool {
	if v == nil && f.hasQuotedNumber() {
		return f.ParsesInJava()
	}
	return c.fits(f.Type, cmp.Or(v, f.Default), depth)
}

func (c *DefaultCheck) fits(t *Type, v *input.Value, depth int) bool {
	c.steps++
	if v == nil || depth > maxDefaultDepth || c.steps > maxDefaultSteps {
		return false
	}
	depth++
	switch kind := v.Kind(); t.Kind {
	case Null:
		return kind == input.Null
	case Boolean:
		return kind == input.Bool
	case Int, Long:
		n, err := strconv.ParseInt(v.Literal(), 10, 64)
		return kind == input.Number && err == nil && (t.Kind == Long || n == int64(int32(n)))
	case Float, Double:
		return kind == input.Number
	case Array:
		return kind == input.Array && !slices.ContainsFunc(v.Items(), func(item *input.Value) bool { return !c.fits(t.Element, item, depth) })
	case Map:
		return kind == input.Object && !slices.ContainsFunc(v.Members(), func(m input.Member) bool { return !c.fits(t.Element, m.Value, depth) })
	case Record:
		return kind == input.Object && !slices.ContainsFunc(t.Fields, func(f Field) bool { return !c.fitsField(f, v.Get(f.Name), depth) })
	case Union:
		return slices.ContainsFunc(t.Branches, func(branch *Type) bool { return c.fits(branch, v, depth) })
	default:
		return kind == input.String
	}
}
