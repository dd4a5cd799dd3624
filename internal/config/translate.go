package config

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// Input is the value of a property before it is parsed.
type Input struct {
	Text    string
	Origin  Origin
	Missing error // why a file or variable that the value refers to cannot be read
	Unicode bool  // it was written for Kafka with characters outside ASCII, which Kafka decodes or trims differently

	// Untranslated says why the plugin that the value names has no equivalent. It does not prevent the start.
	Untranslated error
}

// Inputs holds inputs by property name.
type Inputs map[string]Input

// Foreign is a setting that was written for Kafka.
type Foreign struct {
	Name string
	Input
	Padded bool // Text lacks white space at its start or end, which Kafka keeps in a few properties
}

// A Translator merges settings that were written for Kafka into inputs, which holds the values from Chronik's own
// sources. file has the lines of a properties file, if there is one.
type Translator func(inputs Inputs, file []Foreign) ([]Note, Errors)

// Outcome is what happened to a setting that was written for Kafka.
type Outcome int8

// The outcomes.
const (
	Applied Outcome = iota
	Translated
	Overridden
	Ignored
)

// String returns the outcome in lowercase.
func (o Outcome) String() string {
	return [...]string{"applied", "translated", "overridden", "ignored"}[o]
}

// Note records the outcome of one setting. It contains no secret.
type Note struct {
	Name    string
	Origin  Origin
	Outcome Outcome
	Detail  string
	Caution bool   // the translation rests on an assumption that the operator must check
	Differs string // why Kafka may use another value, with the remedy
	Lenient string // the place and the reason, if Kafka would not get this value from the same file and variables
	Padded  bool   // see Foreign
	Weakens string // why the translation protects the node less than Kafka did, which blocks an import
}

func (l *loader) translate(translator Translator) {
	if translator == nil {
		for _, f := range l.foreign {
			l.set(f.Name, f.Text, f.Origin)
		}
		return
	}
	notes, errs := translator(l.found, l.foreign)
	l.notes, l.errs = append(l.notes, notes...), append(l.errs, errs...)
}

// Notes returns the outcome of each setting that was written for Kafka or is overridden, ordered by outcome.
func (c *Config) Notes() []Note {
	notes := slices.Clone(c.notes)
	for i := range notes {
		n := &notes[i]
		switch v, known := c.Lookup(n.Name); {
		case n.Outcome == Translated:
			n.Detail = strings.Trim(c.valuesFrom(n.Origin)+"; "+n.Detail, "; ")
		case n.Outcome != Applied || !known:
		case v.Origin != n.Origin:
			n.Outcome, n.Detail = Overridden, "by "+v.Origin.String()
		case v.Property.NoEffect != "":
			n.Outcome, n.Detail = Ignored, strings.TrimSuffix(strings.TrimSuffix(v.Property.NoEffect, shownOnly), ".")
		case isOfTiering(n.Name) && c.unused(v.Property):
			n.Outcome, n.Detail = Ignored, "This node has no object store"
		case c.unused(v.Property):
			n.Outcome, n.Detail = Ignored, "No listener, authorizer or telemetry collector of this node uses it"
		default:
			n.Detail = v.Shown()
		}
		if n.Differs != "" {
			n.Detail, n.Caution = strings.TrimPrefix(n.Detail+"; "+n.Differs, "; "), true
		}
	}
	slices.SortStableFunc(notes, func(a, b Note) int { return cmp.Compare(a.Outcome, b.Outcome) })
	return slices.Compact(notes)
}

// valuesFrom lists the properties that were derived from one setting, as name=value.
func (c *Config) valuesFrom(o Origin) string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(c.found)) {
		if v, ok := c.Lookup(name); ok && v.Origin == o {
			list = append(list, name+"="+v.Shown())
		}
	}
	return strings.Join(list, " ")
}
