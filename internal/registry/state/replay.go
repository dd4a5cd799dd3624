package state

import (
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/schema"
)

// Replay returns the state of a whole log, for a reader outside a running node. level is as for Empty.
func Replay(records []coordinator.Record, level schema.Level) (*State, error) {
	s, err := Empty(level).Apply(records...)
	if err != nil {
		return nil, err
	}
	return s, s.verify()
}

// HighestID returns the highest ID that this registry or a cluster that it has mirrored may have assigned.
func (s *State) HighestID() int32 { return max(s.lastID, s.sourceFloor()) }

// HasDerivedGUID reports whether the GUID follows from the content. An import can assign another.
func (s *Schema) HasDerivedGUID() bool { return s.GUID == s.guid() }
