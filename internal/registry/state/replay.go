package state

import (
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

// HasDerivedGUID reports whether the GUID follows from the content. An import can assign another.
func (s *Schema) HasDerivedGUID() bool { return s.GUID == s.guid() }
