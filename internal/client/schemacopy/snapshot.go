// Package schemacopy copies the subjects of one schema registry to another, with their IDs, GUIDs, version numbers and
// settings. It reads the source or its topic, plans the writes that the destination lacks, and applies a plan only if it
// has no conflicts. Because a plan follows from the two registries alone, repeating a copy resumes or updates it.
package schemacopy

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/schema"
)

// key names a version.
type key struct {
	subject string
	number  int
}

func (k key) String() string { return fmt.Sprintf("version %d of %q", k.number, k.subject) }

func keyOf(e subjects.Entry) key { return key{e.Subject, e.Number} }

// subject is what a registry holds under one name.
type subject struct {
	name     string
	config   subjects.Config
	mode     string
	versions []subjects.Entry
	original original // if an interrupted copy has recorded it
	settled  bool     // in a topic; see original.Settled
	// suspended means that the registry stores a suspension of the global normalization, which config omits.
	suspended bool
}

// snapshot is the content of a registry's default context.
type snapshot struct {
	names    []string           // in order, without Global
	subjects map[string]subject // with Global
	versions map[key]subjects.Entry
	// spelled has the references of each ID as they were read. Those of the versions lack the prefix of the default context.
	spelled map[int][]subjects.Reference
	// aliases has the target of each alias as it was read. A plan changes subjects, but not what the references mean.
	aliases  map[string]string
	retired  map[int]string // the GUIDs of permanently deleted IDs, if the registry reports them
	maxID    int
	idFloor  int              // the ID above which a running registry assigns its next one, if it reports that
	skipped  []string         // subjects of named contexts, which have separate IDs
	foreign  []subjects.Entry // the versions of those subjects
	warnings []string
	holes    []int32 // see schemalog.Log.Holes
	// readMillis is the time up to which the snapshot has all versions, or 0. The destination reports the later ones in _schemas.
	readMillis int64
	// retiredRecords has what a Chronik source has kept of its permanently deleted IDs.
	retiredRecords map[int]json.RawMessage
	// endsInReservation means that a copy has reserved maxID, and that the registry has assigned no ID since.
	endsInReservation bool
	// fromTopic means that the destination has succeeded this registry, so that its own changes take precedence.
	fromTopic bool
	// trimmed means that the topic does not start at offset 0.
	trimmed bool
	// repeatsMode means that a running registry may report its global mode as the mode of each subject, as Confluent does
	// for an override.
	repeatsMode bool
	// yieldsLevel means that even the first copy keeps the global level of a Chronik destination, where an operator has set it.
	yieldsLevel bool
	builtIn     *BuiltIn // if the topic is Chronik's
	removed     []key    // the versions that are excluded, together with their referrers
	omitted     []error  // the versions that no destination can accept
	// withoutLevel lists the subjects for which a topic has settings, but no compatibility level.
	withoutLevel []string
	// inheriting lists the subjects of a Chronik registry whose settings have the level only from the global ones.
	inheriting []string
	// storesLevel means that the global level of a running Chronik registry is a setting, and not only its startup level.
	storesLevel bool
	// hidesInheritance means that a running source may report inherited levels as stored ones, as release 0.4.0 does.
	hidesInheritance bool
	// journal has the encoded original of subjects, as the registry stores it. It must be set before put.
	journal map[string]any
}

func newSnapshot() *snapshot {
	return &snapshot{
		subjects: map[string]subject{}, versions: map[key]subjects.Entry{}, aliases: map[string]string{},
		spelled: map[int][]subjects.Reference{},
	}
}

// replace stores a changed version.
func (s *snapshot) replace(v subjects.Entry) {
	versions := s.subjects[v.Subject].versions
	versions[slices.IndexFunc(versions, func(old subjects.Entry) bool { return old.Number == v.Number })] = v
	s.versions[keyOf(v)] = v
}

// put adds or replaces a subject.
func (s *snapshot) put(one subject) {
	one = s.beforeImport(one)
	i, found := slices.BinarySearch(s.names, one.name)
	if !found && one.name != subjects.Global {
		s.names = slices.Insert(s.names, i, one.name)
	}
	s.subjects[one.name] = one
	if one.isAlias() {
		one.config["alias"] = strings.TrimPrefix(one.alias(), defaultContext)
		s.aliases[one.name] = one.alias()
	}
	for i, v := range one.versions {
		s.spelled[v.ID] = v.References
		v.References = unqualified(v.References)
		one.versions[i] = v
		s.versions[keyOf(v)], s.maxID = v, max(s.maxID, v.ID)
	}
}

// remove excludes a version from the copy, and with it all versions that reference it.
func (s *snapshot) remove(v subjects.Entry) {
	s.removed = append(s.removed, keyOf(v))
	one := s.subjects[v.Subject]
	one.versions = slices.DeleteFunc(one.versions, func(other subjects.Entry) bool { return other.Number == v.Number })
	s.subjects[v.Subject] = one
}

func (s *snapshot) isReadOnly() bool {
	return strings.HasPrefix(s.subjects[subjects.Global].mode, subjects.ReadOnly)
}

// hasRetired reports whether a GUID belongs to a permanently deleted schema.
func (s *snapshot) hasRetired(guid string) bool {
	for _, retired := range s.retired {
		if guid != "" && strings.EqualFold(retired, guid) {
			return true
		}
	}
	return false
}

func read(ctx context.Context, c *subjects.Client) (*snapshot, error) {
	s := newSnapshot()
	s.readMillis = clock.Wall{}.NowMillis()
	if err := s.load(ctx, c); err != nil {
		return nil, fmt.Errorf("cannot read the registry at %s: %w", c.Host(), err)
	}
	return s, nil
}

func (s *snapshot) load(ctx context.Context, c *subjects.Client) error {
	names, err := c.Names(ctx)
	if err != nil {
		return err
	}
	for _, name := range names {
		if strings.HasPrefix(name, ":.") {
			s.skipped = append(s.skipped, name)
		} else if name != subjects.Global && name != journalName {
			s.names = append(s.names, name)
		}
	}
	all, err := subjects.Each(ctx, append([]string{subjects.Global}, s.names...), func(ctx context.Context, name string) (subject, error) {
		return readSubject(ctx, c, name)
	})
	if err != nil {
		return err
	}
	if s.journal, err = readJournal(ctx, c); err != nil {
		return err
	}
	for _, one := range all {
		s.put(one)
	}
	if s.maxID > 0 {
		assigned, err := c.MaxID(ctx, s.maxID)
		if subjects.IsNotFound(err) { // it was deleted since it was read
			assigned, err = c.MaxID(ctx, slices.Min(slices.Collect(maps.Keys(s.spelled))))
		}
		if err != nil && !subjects.IsNotFound(err) { // the oldest may be the same schema, or deleted too
			return err
		}
		s.maxID = max(s.maxID, assigned)
	}
	retired, err := c.RetiredIDs(ctx)
	s.setRetired(retired)
	if err == nil && retired == nil {
		return c.CheckForeign(ctx)
	}
	return err
}

// setRetired stores the permanently deleted IDs, without those that a copy has only reserved.
func (s *snapshot) setRetired(guids map[int]string) {
	s.retired = guids
	for id := range s.retired {
		s.maxID = max(s.maxID, id)
	}
	s.endsInReservation = schema.IsReservation(s.maxID, s.retired[s.maxID])
	maps.DeleteFunc(s.retired, schema.IsReservation)
}

func readSubject(ctx context.Context, c *subjects.Client, name string) (s subject, _ error) {
	var errConfig, errMode, errVersions error
	s.name = name
	s.config, errConfig = c.Config(ctx, name, name == subjects.Global) // Confluent's default context can inherit its settings
	s.mode, errMode = c.Mode(ctx, name, false)
	switch {
	case name == subjects.Global:
	case s.isAlias(): // other requests would return the versions of its target
		s.versions, errVersions = c.HiddenVersions(ctx, name)
	default:
		s.versions, errVersions = c.History(ctx, name, true)
		if subjects.IsNotFound(errVersions) && lacksVersions(ctx, c, name) {
			s.versions, errVersions = nil, nil
		}
	}
	if err := cmp.Or(errConfig, errMode, errVersions); err != nil {
		return s, &subjectError{name, err}
	}
	return s, nil
}

// lacksVersions distinguishes a name without versions from a subject that lists a version, but does not serve it.
func lacksVersions(ctx context.Context, c *subjects.Client, name string) bool {
	_, err := c.Versions(ctx, name, true)
	return subjects.IsNotFound(err)
}

// subjectError is a failure to read one subject.
type subjectError struct {
	name  string
	cause error
}

func (e *subjectError) Error() string { return fmt.Sprintf("%s: %v", describe(e.name), e.cause) }

func (e *subjectError) Unwrap() error { return e.cause }

func describe(name string) string {
	if name == subjects.Global {
		return "the global settings"
	}
	return fmt.Sprintf("subject %q", name)
}

func (s subject) isAlias() bool { return s.alias() != "" }

// alias returns the subject for which this one is another name, or "".
func (s subject) alias() string {
	target, _ := s.config["alias"].(string) // a missing setting is no string
	return target
}

// parse compiles a version with the versions that it references.
func (s *snapshot) parse(v subjects.Entry) (*schema.Schema, error) { return parseWith(v, s.lookup) }

func (s *snapshot) lookup(subject string, number int) (string, []schema.Reference, error) {
	used, ok := s.referenced(subject, number)
	if !ok {
		return "", nil, fmt.Errorf("it references %v, which does not exist", key{subject, number})
	}
	return used.Text, used.References, nil
}

func parseWith(v subjects.Entry, lookup schema.Lookup) (*schema.Schema, error) {
	dependencies, err := schema.Resolve(v.References, lookup)
	if err != nil {
		return nil, err
	}
	return schema.Parse(schema.Type(v.Type), v.Text, dependencies)
}

// referenced returns the version that a reference resolves to. It looks in the subject, and then in its alias's target.
func (s *snapshot) referenced(subject string, number int) (subjects.Entry, bool) {
	v, ok := s.versions[key{subject, number}]
	if !ok {
		v, ok = s.versions[key{s.aliases[subject], number}]
	}
	return v, ok
}

// sameContent reports whether two registries hold the same schema, although each may format it in its own way.
func sameContent(from *snapshot, a subjects.Entry, to *snapshot, b subjects.Entry) bool {
	if a.Type != b.Type || !slices.Equal(a.References, b.References) || !sameJSON(a.Metadata, b.Metadata) || !sameJSON(a.RuleSet, b.RuleSet) {
		return false
	}
	if a.Text == b.Text {
		return true
	}
	parsedA, errA := from.parse(a)
	parsedB, errB := to.parse(b)
	// The references are equal, but one registry may have removed a referenced version since the copy.
	if errA != nil {
		parsedA, errA = to.parse(a)
	} else if errB != nil {
		parsedB, errB = from.parse(b)
	}
	if errA != nil || errB != nil {
		return false
	}
	return parsedA.Text() == parsedB.Text() || parsedB.Reprints(parsedA, a.Text) || leavesChronik(from, to) && parsedA.Reprints(parsedB, b.Text)
}

func sameJSON(a, b json.RawMessage) bool {
	var valueA, valueB any
	_, _ = json.Unmarshal(a, &valueA), json.Unmarshal(b, &valueB) // each is valid or absent
	return sameValue(valueA, valueB)
}

// sameValue compares JSON values. Registries differ in whether they omit null, false and empty members, and in the order of
// texts in a list, such as tags, which is always a set.
func sameValue(a, b any) bool { return reflect.DeepEqual(pruned(a), pruned(b)) }

func pruned(value any) any {
	switch v := value.(type) {
	case map[string]any:
		members := map[string]any{}
		for name, member := range v {
			members[name] = pruned(member)
		}
		maps.DeleteFunc(members, func(_ string, member any) bool { return member == nil })
		if len(members) > 0 {
			return members
		}
	case []any:
		var elements []any
		texts := map[string]bool{}
		for _, element := range v {
			if text, isText := element.(string); isText {
				texts[text] = true
			} else {
				elements = append(elements, pruned(element))
			}
		}
		if len(v) > 0 {
			return []any{texts, elements}
		}
	default:
		if value != false {
			return value
		}
	}
	return nil
}
