package jsonschema

import "github.com/chronik-stream/chronik/internal/schema/input"

// The shortcuts in this file change no verdict. Without them, small valid documents would exceed the limit on steps.

const (
	minIndexedBranches = 8
	minRememberedSteps = 32
	maxRemembered      = 4096
)

// branchIndex selects the alternatives that a value can match, as in an enumeration that has a const and a title for each value.
type branchIndex struct {
	byKey  map[string][]*node
	others []*node // without const and enum
}

// indexBranches returns nil if an index would save little.
func indexBranches(branches []*node) *branchIndex {
	if len(branches) < minIndexedBranches {
		return nil
	}
	index := &branchIndex{byKey: map[string][]*node{}}
	for _, branch := range branches {
		values := branch.constant
		if values == nil {
			values = branch.enum
		}
		if values == nil {
			index.others = append(index.others, branch)
		}
		for key := range values {
			index.byKey[key] = append(index.byKey[key], branch)
		}
	}
	if len(branches)-len(index.others) < minIndexedBranches {
		return nil
	}
	return index
}

// countIndexed is count for branches that may have an index.
func (v *validator) countIndexed(branches []*node, index *branchIndex, enough int, value *input.Value, seen evaluated) int {
	if index == nil || isContainer(value) { // whose key is expensive
		return v.count(branches, enough, value, seen)
	}
	matches := v.count(index.byKey[string(v.keyOf(value))], enough, value, seen)
	return matches + v.count(index.others, enough-matches, value, seen)
}

func isContainer(value *input.Value) bool {
	return value.Kind() == input.Object || value.Kind() == input.Array
}

type application struct {
	schema *node
	value  *input.Value
}

type verdict struct {
	ok                bool
	keyword, property string
}

// acceptsShared is accepts for the target of a $ref, and remembers expensive verdicts. Each alternative of a recursive schema may
// apply it to the same member, which would multiply the work at each level of a document.
func (v *validator) acceptsShared(n *node, value *input.Value, outer evaluated) bool {
	if n == nil || outer != nil || !isContainer(value) {
		return v.accepts(n, value, outer)
	}
	key := application{n, value}
	if known, found := v.verdicts[key]; found {
		v.keyword, v.property = known.keyword, known.property
		return known.ok
	}
	steps, rebindings := v.steps, v.rebindings
	ok := v.accepts(n, value, nil)
	if steps-v.steps >= minRememberedSteps && v.rebindings == rebindings {
		if v.verdicts == nil || len(v.verdicts) == maxRemembered {
			v.verdicts = map[application]verdict{}
		}
		v.verdicts[key] = verdict{ok, v.keyword, v.property}
	}
	return ok
}
