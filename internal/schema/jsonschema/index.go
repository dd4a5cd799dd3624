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

// within returns the tag as seen from an object that has its value in a property.
func (t tag) within(name string) tag {
	copy(t.names[1:], t.names[:])
	t.names[0] = name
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
	byKey    map[string][]*node
	others   []*node      // accept any tag, as far as the index knows
	excluded int          // the number of alternatives that it excludes in the worst case
	weaker   *branchIndex // by a less nested tag, which can be the better one for some values
}

// countIndexed is count for branches that may have an index.
func (v *validator) countIndexed(branches []*node, index *branchIndex, enough int, value *input.Value, seen evaluated) int {
	var others []*node
	for ; index != nil && v.spend(index.steps()); index = index.weaker {
		scalar := value
		for i := 0; i < index.depth && scalar != nil; i++ {
			scalar = scalar.Get(index.names[i])
		}
		if scalar == nil || isContainer(scalar) { // whose key is expensive
			continue
		}
		if tagged := index.byKey[string(v.keyOf(scalar))]; len(tagged)+len(index.others) <= len(branches)+len(others) {
			branches, others = tagged, index.others
		}
	}
	matches := v.count(branches, enough, value, seen)
	return matches + v.count(others, enough-matches, value, seen)
}

// indexer bounds the work for the indexes of a schema, because any number of unions can refer to a large definition.
type indexer struct {
	steps    int
	depth    int // of the deepest tags that it considers
	searched map[searchedObject][]restriction
}

type searchedObject struct {
	rules *objectRules
	depth int
}

// restriction has the keys that a schema accepts for a tag.
type restriction struct {
	tag
	values map[string]bool
}

func (x *indexer) spend(steps int) bool {
	x.steps -= steps
	return x.steps >= 0
}

// indexUnions indexes the nodes with the most alternatives first. size is the length of the schema with its dependencies.
func indexUnions(unions []*node, size int) {
	x := indexer{steps: 4096 + 4*size, searched: map[searchedObject][]restriction{}}
	slices.SortStableFunc(unions, func(a, b *node) int { return len(b.anyOf) + len(b.oneOf) - len(a.anyOf) - len(a.oneOf) })
	// Nested tags come last, because the search for them can use up the steps.
	for x.depth = 1; x.depth <= maxTagDepth; x.depth++ {
		for _, n := range unions {
			n.anyOfIndex, n.oneOfIndex = x.index(n.anyOf, n.anyOfIndex), x.index(n.oneOf, n.oneOfIndex)
		}
	}
}

// tagValues has the keys that the alternatives accept for one tag. It omits those that do not restrict the tag.
type tagValues map[*node]map[string]bool

// index uses the tag that excludes the most alternatives in the worst case. Unless that improves on an earlier index, it returns
// that index, which may be nil.
func (x *indexer) index(branches []*node, earlier *branchIndex) *branchIndex {
	reached := 0
	if earlier != nil {
		reached = earlier.excluded
	}
	if reached >= len(branches)-1 {
		return earlier
	}
	tags := x.tags(branches)
	best, most := tag{}, reached
	for _, t := range slices.SortedFunc(maps.Keys(tags), compareTags) {
		if excluded := x.excluded(tags[t]); excluded > most {
			best, most = t, excluded
		}
	}
	if most == reached {
		return earlier
	}
	index, accepted := &branchIndex{tag: best, byKey: map[string][]*node{}, excluded: most, weaker: earlier}, tags[best]
	for _, branch := range branches {
		values := accepted[branch]
		if !x.spend(entrySteps * len(values)) {
			return earlier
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
	for _, branch := range branches {
		x.restrictions(branch, x.depth, func(r restriction) {
			if tags[r.tag] == nil {
				tags[r.tag] = tagValues{}
			}
			if earlier := tags[r.tag][branch]; earlier == nil || len(r.values) < len(earlier) { // a subtype narrows its base
				tags[r.tag][branch] = r.values
			}
		})
	}
	return tags
}

// restrictions visits the tags of a schema, down to some depth.
func (x *indexer) restrictions(schema *node, depth int, visit func(restriction)) {
	x.conditions(schema, func(n *node) {
		values := n.constant
		if values == nil {
			values = n.enum
		}
		isBranch := n == schema && depth == x.depth
		if values != nil && (len(values) <= maxTagValues || isBranch) {
			visit(restriction{values: values})
		}
		if n.objectRules == nil || depth == 0 {
			return
		}
		for _, r := range x.inProperties(n.objectRules, depth) {
			if x.spend(1 + r.steps()) {
				visit(r)
			}
		}
	})
}

// inProperties searches each object only once, because alternatives tend to share large definitions that have few tags.
func (x *indexer) inProperties(rules *objectRules, depth int) []restriction {
	key := searchedObject{rules, depth}
	list, found := x.searched[key]
	if found {
		return list
	}
	for name, property := range rules.properties {
		x.restrictions(property, depth-1, func(r restriction) { list = append(list, restriction{r.within(name), r.values}) })
	}
	x.searched[key] = list
	return list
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
