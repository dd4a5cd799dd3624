package state

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/schema"
)

// Replay returns the state of a whole log, for a reader outside a running node. idFloor and level are as in Options.
func Replay(records []coordinator.Record, idFloor int32, level schema.Level) (*State, error) {
	empty := &State{idFloor: idFloor, level: level}
	s, err := empty.Apply(records...)
	if err != nil {
		return nil, err
	}
	return s, s.verify()
}

// Salvage returns the usable part of the state of a log that may have lost records, and the versions whose schemas are lost.
// A schema without a version gets a soft-deleted one in a separate subject; added has those. idFloor is as in Options.
func (s *State) Salvage(idFloor int32) (_ *State, lost, added []*Version) {
	rest := *s
	rest.idFloor = idFloor
	for stored := range s.schemas.under("") {
		rest.lastID = max(rest.lastID, stored.ID)
		if stored.Retired == "" && first(s.Uses(stored.ID)) == nil {
			v := &Version{Subject: fmt.Sprint("chronik-recovered-", stored.ID), Number: 1, ID: stored.ID, Deleted: true}
			rest.indexVersion(v, true)
			added = append(added, v)
		}
	}
	for v := range s.versions.under("") {
		if s.Schema(v.ID) == nil {
			rest.indexVersion(v, false)
			rest.lastID, lost = max(rest.lastID, v.ID), append(lost, v)
		}
	}
	return &rest, lost, added
}

// HasDerivedGUID reports whether the GUID follows from the content. An import can assign another.
func (s *Schema) HasDerivedGUID() bool { return s.GUID == s.guid() }
