package jsonschema

import (
	"cmp"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

const (
	// maxTagValues excludes large enumerations, which many alternatives tend to share.
	maxTagValues = 16
	// entrySteps accounts for the memory of an entry in an index.
	entrySteps = 16
	// maxTagDepth covers envelopes that keep the type of an event in a header object.
	maxTagDepth = 3
)

// tag locates a scalar that distinguishes the alternatives of a union, by the properties that lead to it. At depth 0, it is the
// value itself.
type tag struct {
	depth int
	names [maxTagDepth]string
}

func (t tag) child(name string) tag {
	t.names[t.depth] = name
	t.depth++
	return t
}

// steps accounts for hashing or looking up the names.
func (t tag) steps() (steps int) {
	for _, name := range t.names {
		steps += len(name) / 64
	}
	return steps
}

func compareTags(a, b tag) int {
	return cmp.Or(cmp.Compare(a.depth, b.depth), slices.Compare(a.names[:], b.names[:]))
}

// branchIndex selects the alternatives that a value can match. It changes no verdict, but trying all alternatives can exceed the
// limit on steps, especially if the tag follows large members.
type branchIndex struct {
	tag
	byKey  map[string][]*node
	others []*node // accept any tag, as far as the index knows
}

// countIndexed is count for branches that may have an index.
func (v *validator) countIndexed(branches []*node, index *branchIndex, enough int, value *input.Value, seen evaluated) int {
	if index == nil || !v.spend(index.steps()) {
		return v.count(branches, enough, value, seen)
	}
	scalar := value
	for i := 0; i < index.depth && scalar != nil; i++ {
		scalar = scalar.Get(index.names[i])
	}
	if scalar == nil || isContainer(scalar) { // whose key is expensive
		return v.count(branches, enough, value, seen)
	}
	matches := v.count(index.byKey[string(v.keyOf(scalar))], enough, value, seen)
	return matches + v.count(index.others, enough-matches, value, seen)
}

// indexer bounds the work for the indexes of a schema, because any number of unions can refer to a large definition.
type indexer struct {
	steps int
	depth int // of the deepest tags that it considers
}

func (x *indexer) spend(steps int) bool {
	x.steps -= steps
	return x.steps >= 0
}

// indexUnions indexes the nodes with the most alternatives first. size is the length of the schema with its dependencies.
func indexUnions(unions []*node, size int) {
	x := indexer{steps: 4096 + 4*size}
	slices.SortStableFunc(unions, func(a, b *node) int { return len(b.anyOf) + len(b.oneOf) - len(a.anyOf) - len(a.oneOf) })
	// Nested tags come last, because the search for them can use up the steps.
	for x.depth = 1; x.depth <= maxTagDepth; x.depth++ {
		for _, n := range unions {
			if n.anyOfIndex == nil {
				n.anyOfIndex = x.index(n.anyOf)
			}
			if n.oneOfIndex == nil {
				n.oneOfIndex = x.index(n.oneOf)
			}
		}
	}
}

// tagValues has the keys that the alternatives accept for one tag. It omits those that do not restrict the tag.
type tagValues map[*node]map[string]bool

// index uses the tag that excludes the most alternatives in the worst case. It returns nil if there is none.
func (x *indexer) index(branches []*node) *branchIndex {
	tags := x.tags(branches)
	best, most := tag{}, 0
	for _, t := range slices.SortedFunc(maps.Keys(tags), compareTags) {
		if excluded := x.excluded(tags[t]); excluded > most {
			best, most = t, excluded
		}
	}
	if most == 0 {
		return nil
	}
	index, accepted := &branchIndex{tag: best, byKey: map[string][]*node{}}, tags[best]
	for _, branch := range branches {
		values := accepted[branch]
		if !x.spend(entrySteps * len(values)) {
			return nil
		}
		if values == nil {
			index.others = append(index.others, branch)
		}
		for key := range values {
			index.byKey[key] = append(index.byKey[key], branch)
		}
	}
	return index
}

func (x *indexer) tags(branches []*node) map[tag]tagValues {
	tags := map[tag]tagValues{}
	add := func(t tag, branch, n *node) {
		values := n.constant
		if values == nil {
			values = n.enum
		}
		if values == nil || len(values) > maxTagValues && n != branch || !x.spend(1+t.steps()) {
			return
		}
		if tags[t] == nil {
			tags[t] = tagValues{}
		}
		if earlier := tags[t][branch]; earlier == nil || len(values) < len(earlier) { // a subtype narrows its base
			tags[t][branch] = values
		}
	}
	var search func(t tag, branch, schema *node)
	search = func(t tag, branch, schema *node) {
		x.conditions(schema, func(n *node) {
			add(t, branch, n)
			if n.objectRules == nil || t.depth == x.depth {
				return
			}
			for name, property := range n.properties {
				search(t.child(name), branch, property)
			}
		})
	}
	for _, branch := range branches {
		search(tag{}, branch, branch)
	}
	return tags
}

// conditions visits a schema, and others that each of its values must satisfy.
func (x *indexer) conditions(n *node, visit func(*node)) {
	for ; n != nil && x.spend(1); n = n.ref {
		visit(n)
		for _, part := range n.allOf {
			x.conditions(part, visit)
		}
	}
}

// excluded returns how many alternatives reject the value of a tag that the most accept.
func (x *indexer) excluded(accepted tagValues) int {
	counts, most := map[string]int{}, 0
	for _, values := range accepted {
		for key := range values {
			if !x.spend(1 + len(key)/64) {
				return 0
			}
			counts[key]++
			most = max(most, counts[key])
		}
	}
	return len(accepted) - most
}
