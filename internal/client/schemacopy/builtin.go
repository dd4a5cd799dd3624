package schemacopy

import (
	"context"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

// BuiltIn is the content of the topic of a Chronik registry.
type BuiltIn struct {
	// Subjects includes Global, and the names that have only settings.
	Subjects map[string]BuiltInSubject
	// MaxID is the highest ID that the registry may have assigned. IDFloor is the ID above which it assigns its next one.
	MaxID, IDFloor int
	// Retired has the GUIDs of the permanently deleted IDs. It must not be nil.
	Retired map[int]string
	// Lost describes the versions whose schemas the topic has lost.
	Lost []error
}

// BuiltInSubject is what a name has itself, without inherited settings.
type BuiltInSubject struct {
	Versions []subjects.Entry // oldest first
	Config   subjects.Config
	Mode     string
}

// PrepareFromBuiltIn is PrepareFromLog for the topic of a Chronik registry.
func PrepareFromBuiltIn(ctx context.Context, source *BuiltIn, destination *subjects.Client) (*Plan, error) {
	from := newSnapshot()
	from.fromTopic = true
	from.maxID, from.idFloor, from.omitted = source.MaxID, source.IDFloor, source.Lost
	from.setRetired(source.Retired)
	from.journal = journalOf(source.Subjects[journalName].Config)
	for _, name := range slices.Sorted(maps.Keys(source.Subjects)) {
		if one := source.Subjects[name]; name != journalName {
			from.put(subject{name: name, config: one.Config, mode: one.Mode, versions: one.Versions})
		}
	}
	return prepare(ctx, from, func(int) bool { return false }, destination)
}
