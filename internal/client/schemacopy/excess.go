package schemacopy

import (
	"fmt"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
)

// omitExcess omits the oldest versions of a subject that would exceed Chronik's limit, because producers use the newest.
func (p *Plan) omitExcess() {
	if p.to.retired == nil {
		return
	}
	numbers := map[string][]int{}
	for _, v := range p.Imports {
		numbers[v.Subject] = append(numbers[v.Subject], v.Number)
	}
	omitted := map[key]bool{}
	for _, name := range slices.Sorted(maps.Keys(numbers)) {
		excess := min(len(numbers[name])+len(p.to.subjects[name].versions)-schema.MaxVersions, len(numbers[name]))
		if excess <= 0 {
			continue
		}
		oldest := slices.Sorted(slices.Values(numbers[name]))[:excess]
		for _, number := range oldest {
			omitted[key{name, number}] = true
		}
		p.Omitted = append(p.Omitted, fmt.Errorf("the versions of %s from %d to %d, because a subject has at most %d; if records have "+
			"their IDs, import them into another subject", describe(name), oldest[0], oldest[excess-1], schema.MaxVersions))
	}
	maps.Copy(p.absent, omitted)
	isOmitted := func(v subjects.Entry) bool { return omitted[keyOf(v)] }
	p.Imports, p.Deletions = slices.DeleteFunc(p.Imports, isOmitted), slices.DeleteFunc(p.Deletions, isOmitted)
}
