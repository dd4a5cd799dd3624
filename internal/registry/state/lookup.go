package state

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema"
)

// Submission is a schema as a client sends it to a subject.
type Submission struct {
	Subject string
	// Content has nil metadata or rules to inherit those of the latest version, and empty ones to have none.
	Content
	// NullProperties are the metadata properties that the client has sent as null. Content has them as empty values, which
	// finds the versions that release 0.4.0 has stored. A registration omits them, except with FirstLevel.
	NullProperties []string
	Normalize      bool
	// Version is 0 unless the client expects a number, or Latest to compare the schema with the latest version only.
	Version int32
	// Guard sees the versions that the schema references directly.
	Guard Guard
	// Among, unless it is nil, selects the versions that a lookup may find.
	Among func(*Version) bool
	// Java means that the client is written in Java, and so cannot send every schema as it is.
	Java bool
	// JavaScript means that the client may be Confluent's for JavaScript, which gives map entries no index.
	JavaScript bool
	// PropagateTags means that the client expects the registry to add the inline tags of the latest version to its schema.
	PropagateTags bool
	// FirstLevel means that the cluster may have nodes whose lookups do not know the placeholders of Protobuf texts,
	// and find a null property only as an empty value.
	FirstLevel bool
	// FailedOver, unless it is nil, reports whether this cluster has taken over from a source without its latest schemas.
	FailedOver func(source string) (Pair, bool)

	// An ID makes the submission an import. The other fields are optional, and apply only to imports.
	ID      int32
	GUID    string
	Millis  int64
	Deleted bool
	// Copied means that the content is exactly what another registry has stored, and may be incomplete or invalid.
	Copied bool
	// ReadMillis is the time up to which the copy has read its source.
	ReadMillis int64
	// Sorted means that the copy has normalized the content.
	Sorted bool
	// EmptyValues is what another Chronik registry reports for the version.
	EmptyValues EmptyValues
}

// candidate is a valid submission in canonical form.
type candidate struct {
	Content
	parsed         *schema.Schema
	nullProperties []string // see Submission
	firstLevel     bool     // likewise
	// normalized means that Text is in normal form, and that References are sorted unless their order selects a type.
	normalized bool
	// unsorted has the references as they were sent, if sorting has selected other details of a type. A copy keeps that order.
	unsorted []Reference
	// loose makes the candidate match every schema with its normal form.
	loose bool
	// equal makes an Avro or JSON candidate match the schemas that Confluent considers equal. For Avro, they have its identity.
	equal    bool
	identity string
	java     bool // see Submission
	// rewritten means that Text differs from the canonical text, to keep the message indexes of Protobuf.
	rewritten bool
	// displaced is a Protobuf message whose index Text cannot keep.
	displaced string
	// blurred is schema.Schema.BlurredName for the text as it was sent.
	blurred string
	// search is set for Protobuf, except in an import. step selects its criterion.
	search *protobufSearch
	step   searchStep
}

// compile parses a submission. The filter selects the versions that it may reference.
func (s *State) compile(sub *Submission, f Filter) (*candidate, error) {
	if len(sub.Text) > schema.MaxSize {
		return nil, Errorf(CodeTooLarge, "The schema is larger than %d bytes; split it with references.", schema.MaxSize)
	}
	if len(sub.References) > schema.MaxReferences {
		return nil, invalidSchema("it has more than %d references.", schema.MaxReferences)
	}
	if err := sub.RuleSet.check(); err != nil {
		return nil, err
	}
	c := &candidate{Content: Content{Metadata: mergeMetadata(sub.Metadata), RuleSet: mergeRuleSets(sub.RuleSet)}}
	c.nullProperties, c.firstLevel = sub.NullProperties, sub.FirstLevel
	for _, r := range sub.References {
		subject, err := ParseSubject(r.Subject)
		if err != nil || subject == Global || r.Name == "" {
			return nil, invalidSchema("a reference needs a name, a valid subject and a version.")
		}
		v, err := s.referenced(Reference{Subject: subject, Version: r.Version}, f, sub.Guard)
		if err != nil {
			return nil, err
		}
		if sub.ID == 0 && s.differsBehindAlias(v, r.Version) {
			return nil, invalidSchema("it references version %d of subject '%s', which is an alias of a subject with another schema "+
				"in that version; reference the alias's target, or remove the alias.", v.Number, subject)
		}
		c.References = append(c.References, Reference{Name: r.Name, Subject: subject, Version: v.Number})
	}
	err := c.parse(s, sub)
	if errors.Is(err, schema.ErrInvalid) {
		err = invalidSchema("%s", strings.TrimPrefix(err.Error(), schema.ErrInvalid.Error()+": "))
	}
	return c, err
}

// differsBehindAlias reports whether a reference to a version may also mean another schema. A serializer registers its imports
// through the alias, and then references the alias with the version numbers of the target.
func (s *State) differsBehindAlias(v *Version, requested int32) bool {
	target := s.Target(v.Subject)
	if target == v.Subject {
		return false
	}
	other, err := s.Version(target, requested, All)
	return err == nil && s.SchemaOf(other).digest != s.SchemaOf(v).digest
}

func (c *candidate) parse(s *State, sub *Submission) error {
	dependencies, err := s.dependencies(c.References, nil)
	if err != nil {
		return err
	}
	if c.Type, err = schema.ParseType(string(sub.Type)); err != nil {
		return err
	}
	if c.parsed, err = schema.Parse(c.Type, sub.Text, dependencies); err != nil {
		return err
	}
	c.blurred = c.parsed.BlurredName()
	if c.Type == schema.Protobuf {
		c.displaced = c.parsed.Protobuf().Displaced()
	}
	// An import ignores the setting, which may have been enabled after the source registered the schema.
	if setting := s.Config(sub.Subject).Normalize; sub.Normalize || setting != nil && *setting && sub.ID == 0 {
		c.normalized = true
		switch effect := s.effectOfSorting(c.Type, sub.Text, c.References); {
		case effect == schema.SortKeepsSchema:
			c.References = sortedByName(c.References)
		case effect == schema.SortChangesDetails && !sub.Copied: // as Confluent does; a copied ID must keep its defaults
			c.unsorted, c.References = c.References, sortedByName(c.References)
		}
		if c.parsed, err = schema.Parse(c.Type, c.parsed.Normalized(), dependencies); err != nil {
			return err
		}
	}
	c.Text = c.parsed.Text()
	if c.Type == schema.Protobuf {
		return s.chooseProtobufText(c, sub, dependencies)
	}
	return nil
}

func (s *State) effectOfSorting(t schema.Type, text string, references []Reference) schema.SortEffect {
	if t != schema.Avro {
		return schema.SortKeepsSchema
	}
	return schema.EffectOfSorting(text, convertReferences(references), s.lookupFor(nil))
}

// normalReferences sorts the references of a schema, unless their order selects another Avro encoding.
func (s *State) normalReferences(stored *Schema) []Reference {
	if s.effectOfSorting(stored.Type, stored.Text, stored.References) == schema.SortChangesEncoding {
		return stored.References
	}
	return sortedByName(stored.References)
}

func sortedByName(references []Reference) []Reference {
	return slices.SortedStableFunc(slices.Values(references), func(a, b Reference) int { return strings.Compare(a.Name, b.Name) })
}

// completed returns the candidate with the metadata and rules that a new version would get.
func (s *State) completed(c *candidate, sub *Submission) *candidate {
	return s.completedWith(c, sub, s.Config(sub.Subject))
}

func (s *State) completedWith(c *candidate, sub *Submission, config Config) *candidate {
	metadata, rules := sub.Metadata, sub.RuleSet
	if v := last(s.Versions(sub.Subject, Live)); v != nil {
		metadata, rules = cmp.Or(metadata, s.SchemaOf(v).Metadata), cmp.Or(rules, s.SchemaOf(v).RuleSet)
	}
	full := *c
	full.Metadata = mergeMetadata(config.DefaultMetadata, metadata, config.OverrideMetadata)
	full.RuleSet = mergeRuleSets(config.DefaultRuleSet, rules, config.OverrideRuleSet)
	return &full
}

// Inherited returns the metadata and the rules that a registration without either gets in a subject.
func (s *State) Inherited(subject string) (*Metadata, *RuleSet) {
	c := s.completed(new(candidate), &Submission{Subject: subject})
	return c.Metadata, c.RuleSet
}

// Lookup returns the version of a subject that has a schema. Among equally good ones, it returns the newest.
func (s *State) Lookup(ctx context.Context, sub *Submission, f Filter) (*Version, error) {
	if err := s.CheckSubject(sub.Subject, f); err != nil {
		return nil, err
	}
	if strings.TrimSpace(sub.Text) == "" {
		return nil, ErrNotFound
	}
	c, err := s.compile(sub, All)
	if err != nil {
		return s.findUnparsed(sub, f, err)
	}
	candidates := []*candidate{c, s.completed(c, sub)}
	if c.normalized { // the version may have been registered without normalization, or normalized by another registry
		loose := *c
		loose.loose = true
		candidates = append(candidates, &loose)
		if completed := s.completed(&loose, sub); !reflect.DeepEqual(completed.Content, loose.Content) {
			candidates = append(candidates, completed)
		}
	}
	if own := s.configs.get(sub.Subject); own != nil && s.Config(Global).addsToContracts() { // see contractsToKeep
		uninherited := s.completedWith(c, sub, *own)
		uninherited.loose = c.normalized
		candidates = append(candidates, uninherited)
	}
	versions := s.Versions(sub.Subject, f)
	if sub.Among != nil {
		versions = slices.DeleteFunc(versions, func(v *Version) bool { return !sub.Among(v) })
	}
	v, err := s.find(ctx, versions, sub, withSteps(candidates, reducedByKarapace)...)
	if v != nil && !v.Deleted && sub.Among == nil {
		if v, err = s.keepCopiedID(ctx, sub, c, s.completed(c, sub), v); err != nil {
			return nil, err
		}
		preferred, err := s.preferCopiedKey(ctx, sub, s.completed(c, sub), v, f)
		if preferred == nil && err == nil && sub.Normalize {
			return nil, ErrNotFound
		}
		// A deserializer looks up the served text of its record's schema, which can have the spelling of the other ID.
		return cmp.Or(preferred, v), err
	}
	if v != nil || err != nil {
		return v, err
	}
	if reduced := sub.withoutNulls(); reduced != nil {
		return s.Lookup(ctx, reduced, f)
	}
	return nil, ErrNotFound
}

// find returns the version that matches the candidates best. For a request without metadata, Confluent prefers the inherited
// metadata to empty metadata. The versions that it has stored, whose GUIDs cover the empty metadata, keep that order.
func (s *State) find(ctx context.Context, versions []*Version, sub *Submission, candidates ...*candidate) (*Version, error) {
	v, err := s.findByContent(ctx, versions, sub, candidates)
	if v == nil && err == nil && candidates[0].normalized {
		if distinct := withDistinctReferences(candidates); distinct != nil {
			return s.find(ctx, versions, sub, distinct...)
		}
		if unsorted := candidates[0].unsorted; unsorted != nil {
			return s.find(ctx, versions, sub, withReferences(candidates, unsorted)...)
		}
	}
	if v == nil || sub.Metadata != nil || !v.EmptyMetadata {
		return v, err
	}
	stored := s.SchemaOf(v)
	if stored.Metadata != nil || stored.HasDerivedGUID() {
		return v, nil
	}
	withMetadata := slices.DeleteFunc(slices.Clone(versions), func(other *Version) bool {
		return other.Deleted || s.SchemaOf(other).Metadata == nil || s.SchemaOf(other).Text != stored.Text
	})
	inherited, err := s.findByContent(ctx, withMetadata, sub, candidates)
	if err != nil {
		return nil, err
	}
	return cmp.Or(inherited, v), nil
}

// withDistinctReferences returns normalized candidates without their repeated references, or nil if they have none. Go's
// serializer sends the reference of a public import twice, and Confluent's normalization stores it once.
func withDistinctReferences(candidates []*candidate) []*candidate {
	references := slices.Compact(slices.Clone(candidates[0].References))
	if len(references) == len(candidates[0].References) {
		return nil
	}
	return withReferences(candidates, references)
}

func withReferences(candidates []*candidate, references []Reference) (all []*candidate) {
	for _, c := range candidates {
		other := *c
		other.References, other.unsorted = references, nil
		all = append(all, &other)
	}
	return all
}

// findByContent returns the version that has the text of a candidate, or else one with an equal schema. The text comes first,
// because equal schemas can have different IDs, and each client must keep finding its own.
func (s *State) findByContent(ctx context.Context, versions []*Version, sub *Submission, candidates []*candidate) (*Version, error) {
	versions, wanted := s.byPreference(versions, sub, candidates[0]), sub.Metadata.property(versionProperty)
	if sub.withoutNulls() != nil { // the caller searches these versions without the nulls
		versions = slices.DeleteFunc(versions, func(v *Version) bool { return v.EmptyValues == emptyRegistered })
	}
	if v, err := s.findInJavaOrder(ctx, versions, sub, wanted, candidates); v != nil || err != nil {
		return v, err
	}
	exact, err := s.findFirst(ctx, versions, wanted, withEqualBeforeLoose(candidates))
	if err != nil || candidates[0].Type == schema.Protobuf {
		return exact, err
	}
	mayBeCoerced := candidates[0].Type == schema.Avro && candidates[0].normalized && s.confluentNormalizes(sub)
	if exact != nil && (!mayBeCoerced || !exact.mayBeFromConfluent()) {
		return exact, nil
	}
	equal, identity := make([]*candidate, len(candidates)), candidates[0].parsed.AvroIdentity(false)
	for i, c := range candidates {
		equal[i] = &candidate{Content: c.Content, equal: true, identity: identity, java: sub.Java, normalized: c.normalized}
	}
	if exact != nil {
		return s.preferCoerced(ctx, versions, wanted, equal, candidates[0].parsed, exact)
	}
	v, err := s.findFirst(ctx, versions, wanted, equal)
	if v == nil && err == nil { // Confluent stores the text that Java prints
		v, err = s.findFirst(ctx, liveFromConfluent(versions), wanted, withIdentity(equal, candidates[0].parsed.JavaAvroIdentity(false)))
	}
	switch {
	case err != nil || !mayBeCoerced:
		return v, err
	case v != nil && !v.Deleted && v.mayBeFromConfluent():
		return s.preferCoerced(ctx, versions, wanted, equal, candidates[0].parsed, v)
	case v != nil && !v.Deleted:
		return v, nil
	}
	coerced, err := s.findCoerced(ctx, versions, wanted, equal, candidates[0].parsed)
	if coerced != nil && !coerced.Deleted {
		return coerced, nil
	}
	return cmp.Or(v, coerced), err
}

// withEqualBeforeLoose lets a JSON schema find its normal form with respelled numbers before a version with another order of members.
func withEqualBeforeLoose(candidates []*candidate) []*candidate {
	i := slices.IndexFunc(candidates, func(c *candidate) bool { return c.loose })
	if i < 0 || candidates[0].Type != schema.JSON {
		return candidates
	}
	var equal []*candidate
	for _, c := range candidates[:i] {
		equal = append(equal, &candidate{Content: c.Content, equal: true, normalized: c.normalized})
	}
	return slices.Concat(candidates[:i], equal, candidates[i:])
}

// byPreference moves the versions with exactly the content of a candidate to the end, as Confluent prefers them. Otherwise, a later
// version with an equivalent content would change the ID in a producer's keys, and thereby their partitions. A copied version
// has the GUID of the text as it was sent, which distinguishes the spellings of one canonical text.
func (s *State) byPreference(versions []*Version, sub *Submission, c *candidate) []*Version {
	sent := c.Content
	sent.Text, sent.Metadata = sub.Text, cmp.Or(c.Metadata, sub.Metadata)
	guid, digest, empty := sent.guid(), c.digest(), sent.hasEmptyMetadata()
	if c.search != nil {
		versions = c.search.bySpelling(versions, sub.Text)
	}
	var otherForm, others, canonical, verbatim []*Version
	for _, v := range versions {
		switch stored := s.SchemaOf(v); {
		case c.search != nil && c.search.wasCopiedInOtherForm(stored):
			otherForm = append(otherForm, v)
		case stored.Metadata == nil && v.EmptyMetadata != empty:
			others = append(others, v)
		case stored.GUID == guid:
			verbatim = append(verbatim, v)
		case stored.digest == digest:
			canonical = append(canonical, v)
		default:
			others = append(others, v)
		}
	}
	preferred := slices.Concat(others, canonical, verbatim)
	if c.search != nil && c.search.normalized { // the source has not stored the sent text for this request
		preferred = c.search.bySpelling(preferred, sub.Text)
	}
	return append(otherForm, preferred...)
}

// findFirst returns the last version that has the first candidate, or else the next. It prefers live versions, unless
// only a soft-deleted one has the metadata and the rules as they were sent. If wanted is not empty, it must be the
// version's versionProperty, or its number if it has none.
func (s *State) findFirst(ctx context.Context, versions []*Version, wanted string, candidates []*candidate) (deleted *Version, _ error) {
	for _, c := range candidates {
		for _, v := range slices.Backward(versions) {
			if err := ctx.Err(); err != nil {
				return nil, err
			}
			stored := s.SchemaOf(v)
			switch {
			case !s.sameSchema(c, stored) || !c.hasContractOf(stored):
			case wanted != "" && wanted != cmp.Or(stored.Metadata.property(versionProperty), strconv.Itoa(int(v.Number))):
			case v.Deleted:
				deleted = cmp.Or(deleted, v)
			case deleted != nil && candidates[0].hasContractOf(s.SchemaOf(deleted)) && !candidates[0].hasContractOf(stored):
				return deleted, nil
			default:
				return v, nil
			}
		}
	}
	return deleted, nil
}

// hasContractOf compares the metadata and the rules.
func (c *candidate) hasContractOf(stored *Schema) bool {
	return reflect.DeepEqual(c.RuleSet, stored.RuleSet) && reflect.DeepEqual(c.Metadata.withVersion(""), stored.Metadata.withVersion(""))
}

func (s *State) sameSchema(c *candidate, stored *Schema) bool {
	if c.search != nil {
		return c.search.matches(c, stored)
	}
	if c.equal && c.Type == schema.JSON {
		return stored.Type == schema.JSON && slices.Equal(c.References, stored.References) &&
			(schema.EqualJSON(c.Text, stored.Text) || c.normalized && schema.EqualJSONValues(c.Text, stored.Text))
	}
	if c.equal {
		return s.equalAvro(c, stored)
	}
	if stored.Unparsed && c.Type == stored.Type && slices.Equal(c.References, stored.References) {
		parsed, err := s.Parse(stored, nil) // a later release may succeed
		return err == nil && parsed.Text() == c.Text
	}
	if c.Type == schema.Avro && stored.Type == schema.Avro && len(c.References) == 0 && len(stored.References) > 0 {
		// Java's generated classes carry their schema with all references inlined.
		parsed, err := s.Parse(stored, nil)
		return err == nil && parsed.Format("resolved") == c.Text
	}
	if c.loose && c.Type == stored.Type && slices.Equal(sortedByName(c.References), sortedByName(stored.References)) {
		if !stored.Unparsed && !schema.MayBeEqual(c.Text, stored.Text) ||
			!slices.Equal(c.References, s.normalReferences(stored)) {
			return false
		}
		parsed, err := s.Parse(stored, nil)
		return err == nil && schema.SameText(parsed.Normalized(), c.parsed.Normalized()) // Karapace rewrites numbers
	}
	return c.Type == stored.Type && c.Text == stored.Text && slices.Equal(c.References, stored.References)
}

func (s *State) equalAvro(c *candidate, stored *Schema) bool {
	inline := len(c.References) == 0 && len(stored.References) > 0
	if stored.Type != schema.Avro || !inline && (!slices.Equal(c.References, stored.References) || !schema.MayBeEqual(c.Text, stored.Text)) {
		return false
	}
	parsed, err := s.Parse(stored, nil)
	return err == nil && (parsed.AvroIdentity(inline) == c.identity || c.java && parsed.JavaAvroIdentity(inline) == c.identity ||
		c.normalized && !inline && parsed.RoundedAvroIdentity() == c.identity)
}

// Check returns the reasons why a submission is not compatible with versions of its subject, which are ordered oldest first.
func (s *State) Check(ctx context.Context, sub *Submission, versions []*Version) ([]string, error) {
	sub = cmp.Or(sub.withoutNulls(), sub)
	c, err := s.compile(sub, Live)
	if err == nil {
		err = s.checkReferences(c)
	}
	if err != nil {
		return nil, err
	}
	return s.conflicts(ctx, s.completed(c, sub), s.Config(sub.Subject), versions)
}

// conflicts parses one version at a time, so that its memory does not grow with the subject.
func (s *State) conflicts(ctx context.Context, c *candidate, config Config, versions []*Version) ([]string, error) {
	if err := c.checkNames(config); err != nil {
		return nil, err
	}
	if enabled(config.ValidateFields) {
		if messages := s.reservedConflicts(c, last(versions)); len(messages) > 0 {
			return messages, nil
		}
	}
	if config.Level == schema.None {
		return nil, nil
	}
	parsed := c.parsed
	if config.Policy == Lenient {
		parsed = parsed.WithLenientPolicy()
	}
	for _, v := range slices.Backward(s.inGroup(c, config, versions)) {
		stored := s.SchemaOf(v)
		old, err := s.Parse(stored, nil)
		if err != nil && stored.Unparsed {
			return []string{fmt.Sprintf("Version %d was imported as unparsed text, and cannot be compared; delete that version, "+
				"or set the subject's compatibility level to NONE for this registration", v.Number)}, nil
		}
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		messages, err := parsed.Check(ctx, config.Level, []schema.Version{{Number: int(v.Number), Schema: old}})
		if errors.Is(err, schema.ErrLimit) {
			err = invalidSchema("%v", err)
		}
		if err != nil || len(messages) > 0 || !config.Level.Transitive() {
			return messages, err
		}
	}
	return nil, nil
}
