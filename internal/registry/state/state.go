package state

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/schema"
)

// State is the whole registry at one moment. It is immutable, and so is everything that its methods return. The zero
// value is the empty registry.
type State struct {
	// One record each.
	lastID       int32
	idFloor      int32              // see Options.IDFloor
	skippedFloor int32              // see floorValue
	level        schema.Level       // see Options.Level
	schemas      tree[*Schema]      // by ID
	versions     tree[*Version]     // by subject and number
	configs      tree[*Config]      // by subject
	modes        tree[*modeValue]   // by subject
	sources      tree[*sourceValue] // by cluster ID
	copies       tree[*copyValue]   // by subject

	// Indexes. Each entry follows from one record or is a count, so the order of keys in the log does not matter.
	subjects  tree[*subject] // by name
	uses      tree[*Version] // by ID, subject and number
	digests   tree[*Schema]  // by digest and ID, without retired schemas
	outlines  tree[*Schema]  // by outline and ID, without retired schemas
	guids     tree[*Schema]  // by GUID and ID
	referrers tree[*Schema]  // by the referenced subject and number, and ID
	pins      tree[*pin]     // by the referenced subject and number, and the retired ID
	aliases   tree[*Config]  // by target and subject

	bytes int64

	// Only in the state of a mirror's source.
	purges tree[*purge]
	unset  tree[*Key] // the settings whose deletion was read, by their encoded key
}

// Empty returns the empty registry with the compatibility level that applies unless one is set.
func Empty(level schema.Level) *State { return &State{level: level} }

// subject counts the versions of a subject. Every change of a version replaces it, so equal pointers mean equal versions.
type subject struct {
	name           string
	versions, live int
}

// entryBytes is the approximate memory of an entry in a tree, without its key.
const entryBytes = 256

// Usage is the size of a State.
type Usage struct {
	Subjects, Versions, Schemas int
	Bytes                       int64
}

// Usage returns the size of the state, including what is soft-deleted.
func (s *State) Usage() Usage {
	return Usage{Subjects: s.subjects.len(), Versions: s.versions.len(), Schemas: s.digests.len(), Bytes: s.bytes}
}

// Apply returns the state after records. It skips records of unknown kinds.
func (s *State) Apply(records ...coordinator.Record) (*State, error) {
	next := *s
	for _, r := range records {
		if r.Transaction != nil {
			continue // an operator can write a marker to any partition
		}
		key, known, err := ParseKey(r.Key)
		if known {
			err = next.apply(key, r.Value)
		}
		if err != nil {
			return nil, fmt.Errorf("record %.100q of %s: %w", r.Key, Topic, err)
		}
	}
	return &next, nil
}

func (s *State) apply(key Key, value []byte) error {
	switch key.Kind {
	case KindCounter:
		v, err := decode[counterValue](value)
		if v != nil {
			s.lastID = max(s.lastID, v.LastID)
		}
		return err
	case KindFloor:
		return s.applyFloor(value)
	case KindSchema:
		return s.applySchema(key, value)
	case KindVersion:
		return s.applyVersion(key, value)
	case KindConfig:
		return s.applyConfig(key, value)
	case KindSource:
		return s.applySource(key, value)
	case KindCopy:
		return s.applyCopy(key, value)
	}
	return s.applyMode(key, value)
}

func (s *State) applySchema(key Key, value []byte) error {
	v, err := decode[Schema](value)
	if err != nil {
		return err
	}
	s.indexSchema(s.schemas.get(number(key.Number)), false)
	if v != nil {
		if guid, _ := ParseGUID(v.GUID); guid == "" || guid != v.GUID || (v.Text == "") == (v.Retired == "") {
			return errors.New("the schema lacks its GUID or its text")
		}
		v.ID, v.size, v.digest = key.Number, len(value), cmp.Or(v.Retired, v.Content.digest())
		v.outline = outlineOf(&v.Content)
	}
	s.indexSchema(v, true)
	return nil
}

func (s *State) indexSchema(v *Schema, add bool) {
	if v == nil {
		return
	}
	id := number(v.ID)
	s.schemas.set(id, v, add)
	s.guids.set(v.GUID+id, v, add)
	s.digests.set(v.digest+id, v, add && v.Retired == "")
	s.outlines.set(v.outline+id, v, add && v.Retired == "")
	for _, r := range v.References {
		s.referrers.set(r.key()+id, v, add)
	}
	for i, p := range v.Pins {
		s.pins.set(versionKey(p.Subject, p.Version)+id, &v.Pins[i], add)
	}
	s.count(v.size+(3+len(v.References)+len(v.Pins))*entryBytes, add)
}

func (s *State) applyVersion(key Key, value []byte) error {
	v, err := decode[Version](value)
	if err != nil {
		return err
	}
	if v != nil {
		if v.ID <= 0 {
			return errors.New("the version has no schema ID")
		}
		v.Subject, v.Number = key.Subject, key.Number
	}
	old := s.versions.get(versionKey(key.Subject, key.Number))
	if old != nil && v != nil && *old == *v { // a repeated record must not restart the registrations in its subject
		return nil
	}
	s.indexVersion(old, false)
	s.indexVersion(v, true)
	return nil
}

func (s *State) indexVersion(v *Version, add bool) {
	if v == nil {
		return
	}
	s.versions.set(v.key(), v, add)
	s.uses.set(number(v.ID)+v.key(), v, add)
	s.count(3*(entryBytes+len(v.Subject)), add)

	counts, change := *cmp.Or(s.subjects.get(v.Subject), &subject{name: v.Subject}), -1
	if add {
		change = 1
	}
	counts.versions += change
	if !v.Deleted {
		counts.live += change
	}
	s.subjects.set(v.Subject, &counts, counts.versions > 0)
}

func (s *State) applyConfig(key Key, value []byte) error {
	v, err := decode[Config](value)
	if err != nil {
		return err
	}
	s.indexConfig(s.configs.get(key.Subject), false)
	if v != nil {
		v.subject, v.size = key.Subject, len(value)
	}
	s.indexConfig(v, true)
	return nil
}

func (s *State) indexConfig(v *Config, add bool) {
	if v == nil {
		return
	}
	s.configs.set(v.subject, v, add)
	if v.Alias != "" && v.subject != Global {
		s.aliases.set(name(v.Alias)+v.subject, v, add)
	}
	s.count(v.size+2*(entryBytes+len(v.subject)), add)
}

func (s *State) applyMode(key Key, value []byte) error {
	v, err := decode[modeValue](value)
	if err != nil {
		return err
	}
	if v != nil {
		v.Subject = key.Subject
	}
	if existed := s.modes.get(key.Subject) != nil; existed != (v != nil) {
		s.count(entryBytes+len(key.Subject), v != nil)
	}
	s.modes.set(key.Subject, v, v != nil)
	return nil
}

const lossAdvice = `follow "Recover lost schemas" in docs/applications/schemas.md`

// verify returns an error if the log has lost records that others depend on.
func (s *State) verify() error {
	if err := s.verifySchemas(); err != nil {
		return err
	}
	for stored := range s.schemas.under("") {
		if stored.ID > s.lastID {
			return Errorf(CodeStore, "The registry has lost its ID counter, and could assign an ID twice; %s.", lossAdvice)
		}
	}
	return nil
}

// verifySchemas returns an error if a version lacks its schema.
func (s *State) verifySchemas() error {
	for v := range s.versions.under("") {
		if s.Schema(v.ID) == nil {
			return Errorf(CodeStore, "The registry has lost schema %d, which version %d of subject '%s' uses; %s.", v.ID, v.Number, v.Subject, lossAdvice)
		}
	}
	return nil
}

func (s *State) count(bytes int, add bool) {
	if !add {
		bytes = -bytes
	}
	s.bytes += int64(bytes)
}
