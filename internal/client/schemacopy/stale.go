package schemacopy

import (
	"maps"
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
)

// A repeated copy removes nothing, because it cannot tell what the source has removed from what it has lost, or from what an
// operator has added to the destination. The operator can, so the copy names those differences.

// isRepetition reports whether the destination has a version of the source. If an ID has two meanings, the source has another history,
// as after the loss of its topic, so it has not removed what it lacks.
func (p *Plan) isRepetition() bool {
	if p.reusesIDs {
		return false
	}
	for k, v := range p.from.versions {
		if p.to.versions[k].ID == v.ID {
			return true
		}
	}
	return false
}

// warnOfStaleVersions names the live versions with IDs of the source that the source no longer has. If one is the latest of its
// subject, producers with use.latest.version silently drop the fields that it lacks.
func (p *Plan) warnOfStaleVersions() {
	if p.from.trimmed || p.from.builtIn != nil || !p.isRepetition() {
		return
	}
	highest := p.from.maxID
	if p.from.retired == nil && p.to.retired != nil { // the source may have forgotten its highest ID
		highest = int(schema.RoomAbove(int32(highest)))
	}
	deleted := map[key]bool{}
	for _, v := range p.Deletions {
		deleted[keyOf(v)] = true
	}
	var stale []string
	for _, v := range p.to.ordered() {
		_, remains := p.from.versions[keyOf(v)]
		isRenumbered := func(theirs subjects.Entry) bool { return theirs.ID == v.ID && !theirs.Deleted } // as by "Add an old schema"
		remains = remains || slices.ContainsFunc(p.from.subjects[v.Subject].versions, isRenumbered)
		if !remains && !v.Deleted && !deleted[keyOf(v)] && v.ID <= highest && v.Subject != placeholder {
			stale = append(stale, keyOf(v).String())
		}
	}
	if len(stale) > 0 {
		p.Warnings = append(p.Warnings, "keeping versions that the source lacks: "+client.Some(stale)+"; keep those that applications have "+
			"registered in the destination; if the source has deleted the others permanently, and has not lost them, "+
			"soft-delete them in the destination with 'chronik-server schema delete', or they can remain the latest versions")
	}
}

// warnOfStaleSettings names the settings that only a Chronik destination has. Other products also report inherited ones.
func (p *Plan) warnOfStaleSettings() {
	if p.to.retired == nil || p.to.isReadOnly() || !p.isRepetition() {
		return
	}
	var stale []string
	for _, name := range append([]string{subjects.Global}, p.to.names...) {
		source, listed := p.from.subjects[name]
		existing := p.to.subjects[name]
		if !listed && !existing.isAlias() { // other products do not list a name that has only other settings
			continue
		}
		for _, setting := range slices.Sorted(maps.Keys(existing.config)) {
			if source.config[setting] == nil && !sameValue(existing.config[setting], nil) {
				stale = append(stale, setting+" of "+describe(name))
			}
		}
		if mode := existing.ownMode(); name != subjects.Global && source.mode == "" && mode != "" && mode != subjects.ReadWrite {
			stale = append(stale, "the mode of "+describe(name))
		}
	}
	if len(stale) > 0 {
		p.Warnings = append(p.Warnings, "keeping settings that the source lacks: "+client.Some(stale)+
			"; if the source has removed them, remove them in the destination too")
	}
}

// warnOfWritableSubjects names the subjects that a frozen source can still change, because their modes override the global one.
func (s *snapshot) warnOfWritableSubjects() {
	if s.subjects[subjects.Global].mode != subjects.ReadOnly {
		return
	}
	var names []string
	for _, name := range s.names {
		if mode := s.subjects[name].mode; mode == subjects.ReadWrite || mode == subjects.Import {
			names = append(names, strconv.Quote(name))
		}
	}
	if len(names) > 0 {
		s.warnf("the source is in the mode READONLY, but its subjects %s have separate modes, and still accept versions; "+
			"to stop that, send DELETE /mode/SUBJECT to the source, and repeat the copy", client.Some(names))
	}
}
