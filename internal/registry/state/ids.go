package state

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/schema"
)

// Schema returns the schema with an ID, also if all its versions are soft-deleted. It returns nil if there is none.
func (s *State) Schema(id int32) *Schema {
	if found := s.schemas.get(number(id)); found != nil && found.Retired == "" {
		return found
	}
	return nil
}

// SchemaOf returns the schema of a version of this state. Loading verifies that it exists.
func (s *State) SchemaOf(v *Version) *Schema { return s.schemas.get(number(v.ID)) }

// ByGUID returns the schemas with a canonical GUID. An import can give one content several IDs.
func (s *State) ByGUID(guid string) []*Schema {
	return slices.DeleteFunc(slices.Collect(s.guids.under(guid)), func(found *Schema) bool { return found.Retired != "" })
}

// Retired returns the schemas that were deleted permanently, without their contents.
func (s *State) Retired() iter.Seq[*Schema] {
	return func(yield func(*Schema) bool) {
		for found := range s.schemas.under("") {
			if found.Retired != "" && !yield(found) {
				return
			}
		}
	}
}

// Uses returns the versions that have a schema, ordered by subject and number.
func (s *State) Uses(id int32) iter.Seq[*Version] { return s.uses.under(number(id)) }

// Referrers returns the versions whose schemas reference a version, ordered by ID.
func (s *State) Referrers(v *Version, f Filter) (list []*Version) {
	for referrer := range s.referrers.under(v.key()) {
		list = append(list, collect(s.Uses(referrer.ID), f)...)
	}
	return list
}

// Resolved is what a broker needs to validate records. Only Subjects can change.
type Resolved struct {
	ID           int32
	Type         schema.Type
	Text         string
	Dependencies []schema.Dependency
	// Subjects is ordered by name. It has the aliases of the schema's subjects, and no subject that is an alias of another.
	Subjects []Membership
}

// Membership states that a subject has a schema.
type Membership struct {
	Subject string
	// Deleted is set if only soft-deleted versions have the schema.
	Deleted bool
}

// Resolve returns the schema with an ID or a GUID, or ErrNotFound.
func (s *State) Resolve(key schema.Key) (*Resolved, error) {
	found := []*Schema{s.Schema(key.ID)}
	if key.ID == 0 {
		found = s.ByGUID(key.GUID.String())
	}
	if len(found) == 0 || found[0] == nil {
		return nil, ErrNotFound
	}
	live := map[string]bool{}
	for _, one := range found {
		for v := range s.Uses(one.ID) {
			for _, subject := range append(s.AliasesOf(v.Subject), v.Subject) {
				if s.Target(subject) == v.Subject {
					live[subject] = live[subject] || !v.Deleted
				}
			}
		}
	}
	dependencies, err := s.dependencies(found[0].References, nil)
	if err != nil && !found[0].Unparsed { // its references may be missing
		return nil, err
	}
	return &Resolved{ID: found[0].ID, Type: found[0].Type, Text: found[0].Text, Dependencies: dependencies, Subjects: memberships(live)}, nil
}

func memberships(live map[string]bool) (all []Membership) {
	for _, subject := range slices.Sorted(maps.Keys(live)) {
		all = append(all, Membership{Subject: subject, Deleted: !live[subject]})
	}
	return all
}

// Guard returns an error if a request may not read a version, which is nil if the subject lacks it. A nil Guard allows all.
type Guard func(subject string, v *Version) error

// Parse compiles a stored schema. The guard sees every version that it references, directly or indirectly.
func (s *State) Parse(stored *Schema, guard Guard) (*schema.Schema, error) {
	dependencies, err := s.dependencies(stored.References, guard)
	if err != nil {
		return nil, err
	}
	parsed, err := schema.Parse(stored.Type, stored.Text, dependencies)
	if err != nil {
		return nil, Errorf(CodeStore, "Cannot parse the stored schema %d: %v.", stored.ID, err)
	}
	return parsed, nil
}

func (s *State) dependencies(references []Reference, guard Guard) ([]schema.Dependency, error) {
	return schema.Resolve(convertReferences(references), s.lookupFor(guard))
}

func convertReferences(references []Reference) (list []schema.Reference) {
	for _, r := range references {
		list = append(list, schema.Reference{Name: r.Name, Subject: r.Subject, Version: int(r.Version)})
	}
	return list
}

func (s *State) lookupFor(guard Guard) schema.Lookup {
	return func(subject string, n int) (string, []schema.Reference, error) {
		v, err := s.referenced(Reference{Subject: subject, Version: int32(n)}, All, guard)
		if err != nil {
			return "", nil, err
		}
		return s.SchemaOf(v).Text, convertReferences(s.SchemaOf(v).References), nil
	}
}

func (s *State) referenced(r Reference, f Filter, guard Guard) (*Version, error) {
	v, err := s.Version(r.Subject, r.Version, f)
	if guard != nil {
		if err := guard(r.Subject, v); err != nil {
			return nil, err
		}
	}
	if err != nil && first(s.pins.under(r.key())) != nil {
		return nil, invalidSchema("it references version %d of subject '%s', which was deleted permanently, and whose number goes to no "+
			"other schema; register the referenced schema, and use the version in that response.", r.Version, r.Subject)
	}
	if err != nil {
		return nil, invalidSchema("it references version %d of subject '%s', which does not exist; register that first.", r.Version, r.Subject)
	}
	return v, nil
}

// Target returns the subject that a name stands for: its alias, or else itself. Aliases do not chain.
func (s *State) Target(subject string) string {
	if c := s.configs.get(subject); c != nil && subject != Global {
		return cmp.Or(c.Alias, subject)
	}
	return subject
}

// AliasesOf returns the names that are aliases of a subject, in order.
func (s *State) AliasesOf(subject string) (names []string) {
	for c := range s.aliases.under(name(subject)) {
		names = append(names, c.subject)
	}
	return names
}
