package schemacopy

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

// omitShadowed reports the versions of named contexts whose IDs have another schema in the destination after the copy. Unlike
// the other records of a context, their records would not fail to decode.
func (p *Plan) omitShadowed() {
	if len(p.from.foreign) == 0 {
		return
	}
	type meaning struct {
		registry *snapshot
		version  subjects.Entry
	}
	byID := map[int]meaning{}
	for _, registry := range []*snapshot{p.from, p.to} { // the destination keeps its meaning
		for _, v := range registry.ordered() {
			byID[v.ID] = meaning{registry, v}
		}
	}
	var shadowed []subjects.Entry
	for _, v := range p.from.foreign {
		other, taken := byID[v.ID]
		if taken && !sameContent(p.from, v, other.registry, other.version) {
			shadowed = append(shadowed, v)
		}
	}
	if len(shadowed) == 0 {
		return
	}
	first := shadowed[0]
	err := fmt.Errorf("%v: its ID %d is %v in the destination, so its records can decode with that schema",
		keyOf(first), first.ID, keyOf(byID[first.ID].version))
	if len(shadowed) > 1 {
		err = fmt.Errorf("%w, and so can the records of %d more", err, len(shadowed)-1)
	}
	p.Omitted = append(p.Omitted, fmt.Errorf(`%w; follow "Named contexts" in docs/migration/schemas.md`, err))
}
