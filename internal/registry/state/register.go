package state

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/schema"
)

// Registration is a submission that has passed all slow checks against one State.
type Registration struct {
	// Existing is the version that already has the schema, so that there is nothing to commit. Otherwise it is nil.
	Existing *Version
	// Substitute returns a version that serves the client if the new one is rejected, or nil. It may take long. It is nil for an import.
	Substitute func(context.Context) *Version
	// Irregular means that the schema requires metadata.LevelUnparsedSchemas, because earlier releases cannot parse it.
	Irregular bool
	// Rewritten means that an import has changed a Protobuf text to keep its message indexes. That requires the same level,
	// because the lookups of earlier releases do not find such a text.
	Rewritten bool
	// IDFloor is an ID that the caller wants the ID of a new schema to exceed.
	IDFloor int32

	base    *State
	schema  Schema  // its ID is 0 unless it is imported
	version Version // likewise
	shared  *Schema // the result of sharedKey, which schema repeats
	floor   int32   // the result of numberFloor
	// searched is the candidate for which sharedKey was called. It is nil for an import.
	searched *candidate
}

// Prepare parses a submission and checks its compatibility. It may take long.
func (s *State) Prepare(ctx context.Context, submitted *Submission) (*Registration, error) {
	if submitted.Version < Latest {
		return nil, Errorf(CodeInvalidVersion, "Invalid version %d; use a positive number, or -1 for the next version.", submitted.Version)
	}
	if submitted.ID != 0 {
		return s.prepareImport(submitted)
	}
	sub, live := *submitted, s.Versions(submitted.Subject, Live)
	amends := len(live) > 0 && strings.TrimSpace(sub.Text) == "" // only the metadata or the rules change
	if amends {
		latest := s.SchemaOf(last(live))
		sub.Type, sub.Text, sub.References = latest.Type, latest.Text, latest.References
	}
	sent, err := s.compile(&sub, Live)
	if err != nil && amends { // an unparsed version would match, but keep its metadata and rules
		return nil, err
	}
	if err != nil {
		v, err := s.findRejected(ctx, &sub, err)
		return &Registration{Existing: v}, err
	}
	if sub.PropagateTags && len(live) > 0 {
		if err := s.checkTags(sent, last(live)); err != nil {
			return nil, err
		}
	}
	c := s.completed(sent, &sub)
	if amends { // what the request omits is inherited, so an earlier version without it does not match
		sent = c
	}
	v, err := s.findRegistered(ctx, &sub, sent, c, false)
	if v != nil {
		v, err = s.keepCopiedID(ctx, &sub, sent, c, v)
	}
	if v != nil {
		v, err = s.preferCopiedKey(ctx, &sub, c, v, Live)
	}
	if v != nil && v != last(live) && submitted.isRemoval() { // the latest version would keep its metadata or rules
		sub.Version, sub.Text = Latest, ""
		return s.Prepare(ctx, &sub)
	}
	if err != nil || v != nil && (sub.Version > 0 || !s.supersedes(sent, v)) {
		return &Registration{Existing: v}, err
	}
	if reduced := submitted.withoutNulls(); reduced != nil {
		return s.Prepare(ctx, reduced)
	}
	substitute := func(ctx context.Context) *Version {
		v, _ := s.findRegistered(ctx, &sub, sent, c, true) // after a timeout, the rejection is still the result
		return v
	}
	r, err := s.prepareVersion(ctx, &sub, c, live)
	if err == nil {
		r.Substitute = substitute
	} else if IsRejection(err) {
		if v := substitute(ctx); v != nil {
			return &Registration{Existing: v}, nil
		}
	}
	return r, err
}

// findRejected returns the live version with a schema that no new version may have, or else the rejection. A copied version can
// be unparsed, or reference a soft-deleted one.
func (s *State) findRejected(ctx context.Context, sub *Submission, rejection error) (*Version, error) {
	if !isContentError(rejection) || len(sub.References) == 0 {
		return s.findUnparsed(sub, Live, rejection)
	}
	c, err := s.compile(sub, All)
	if err != nil {
		return s.findUnparsed(sub, Live, rejection)
	}
	v, err := s.findRegistered(ctx, sub, c, s.completed(c, sub), true)
	if v != nil || err != nil {
		return v, err
	}
	return s.findUnparsed(sub, Live, rejection)
}

// adoptSortedKey gives a new Avro key schema the text that a normalizing subject has for it, and thereby its ID. That is how a
// copy from Karapace stores its schemas. Joins need equal keys in equal partitions, and the ID is part of the key. Lookups ignore
// the order of an Avro schema's members, also in Confluent, which does not hold for JSON Schema.
func (s *State) adoptSortedKey(subject string, c *candidate) {
	if c.Type != schema.Avro || c.normalized || !mayHaveKeys(subject) || first(s.digests.under(c.digest())) != nil {
		return
	}
	sorted := c.Content
	sorted.Text = c.parsed.Normalized()
	for stored := range s.digests.under(sorted.digest()) {
		for v := range s.Uses(stored.ID) {
			if own := s.configs.get(v.Subject); own != nil && enabled(own.Normalize) {
				c.Text = sorted.Text
				return
			}
		}
	}
}

// checkTags rejects a candidate that lacks an inline tag of the latest version, which its client expects the registry to add.
func (s *State) checkTags(c *candidate, latest *Version) error {
	parsed, err := s.Parse(s.SchemaOf(latest), nil)
	if err != nil {
		return invalidSchema("the registry cannot parse the latest version to compare its tags; remove propagateSchemaTags from the request.")
	}
	sent := map[schema.Tag]bool{}
	for _, tag := range c.parsed.Tags() {
		sent[tag] = true
	}
	for _, tag := range parsed.Tags() {
		if !sent[tag] {
			return invalidSchema("it lacks the tag %.100q that the latest version has on %.200q, and the registry does not support "+
				"propagateSchemaTags; add the tag to the schema, or set auto.register.schemas=false and use.latest.version=true "+
				"in the serializer.", tag.Name, tag.Path)
		}
	}
	return nil
}

// isRemoval reports whether a submission has no schema and no number, and has empty metadata or rules. No producer sends that.
func (sub *Submission) isRemoval() bool {
	hasEmptyRules := sub.RuleSet != nil && mergeRuleSets(sub.RuleSet) == nil
	return strings.TrimSpace(sub.Text) == "" && sub.Version == 0 && (sub.hasEmptyMetadata() || hasEmptyRules)
}

// prepareVersion checks a completed candidate as the next version after the live ones.
func (s *State) prepareVersion(ctx context.Context, sub *Submission, c *candidate, live []*Version) (*Registration, error) {
	if mode := s.Mode(sub.Subject); mode != ReadWrite {
		return nil, wrongMode(sub.Subject, mode, ReadWrite)
	}
	if err := cmp.Or(c.checkOrder(sub.Subject), s.checkReferences(c)); err != nil {
		return nil, err
	}
	if c.blurred != "" {
		return nil, invalidSchema("record %s uses itself, and a type without a namespace has the same simple name, which Java would read instead; "+
			"rename one of the types.", c.blurred)
	}
	if c.Type == schema.Protobuf && c.parsed.Protobuf().Redefinition() != nil {
		return nil, invalidSchema("%v.", c.parsed.Protobuf().Redefinition())
	}
	shared, err := s.sharedKey(ctx, sub, c)
	if err != nil {
		return nil, err
	}
	if shared != nil {
		if i := slices.IndexFunc(live, func(v *Version) bool { return v.ID == shared.ID }); i >= 0 {
			return &Registration{Existing: live[i]}, nil
		}
		adopted := *c // the search for a substitute needs the candidate as it was sent
		adopted.Content, c = shared.Content, &adopted
	} else {
		s.adoptSortedKey(sub.Subject, c)
	}
	after, floor := s.numbering(sub)
	next, err := s.assignVersion(sub, c, after)
	if err != nil {
		return nil, err
	}
	if sub.Version > 0 && sub.Version != next {
		return nil, invalidSchema("the next version of subject '%s' is %d, not %d.", sub.Subject, next, sub.Version)
	}
	messages, err := s.conflicts(ctx, c, s.Config(sub.Subject), live)
	if err != nil {
		return nil, err
	}
	if len(messages) > 0 {
		return nil, Errorf(CodeIncompatible, "Schema being registered is incompatible with an earlier schema for subject \"%s\", details: [%s]",
			sub.Subject, strings.Join(messages, ", "))
	}
	return &Registration{
		Irregular: c.parsed.Irregular(),
		base:      s,
		shared:    shared,
		searched:  c,
		floor:     floor,
		schema:    Schema{Content: c.Content, GUID: c.guid(), digest: c.digest()},
		version: Version{
			Subject: sub.Subject, Number: next, Registered: true, EmptyMetadata: sub.hasEmptyMetadata(), EmptyValues: sub.origin().of(c.Metadata),
		},
	}, nil
}

// findRegistered returns the live version that has a schema, as sent or as completed. With orInferior, it also returns
// one that only a lookup would find, such as what Karapace has kept of the schema.
func (s *State) findRegistered(ctx context.Context, sub *Submission, sent, completed *candidate, orInferior bool) (*Version, error) {
	versions := s.Versions(sub.Subject, Live)
	switch {
	case sub.Version == Latest:
		versions = versions[max(0, len(versions)-1):]
	case sub.Version > 0:
		versions = slices.DeleteFunc(versions, func(v *Version) bool { return v.Number != sub.Version })
	}
	if sub.Among != nil {
		versions = slices.DeleteFunc(versions, func(v *Version) bool { return !sub.Among(v) })
	}
	candidates := s.contractsToKeep(sub, sent, completed)
	own := s.configs.get(sub.Subject)
	inherited := !sub.Normalize && own != nil && own.Normalize == nil   // Confluent has then stored the text as it was sent
	hidesOrder := sent.search != nil && sent.search.writer.HidesOrder() // a file that was registered without normalization has the order
	if sent.normalized && (hidesOrder || inherited || orInferior) {
		candidates = withLoose(candidates)
	}
	lastStep := importWithOtherIndexes
	if orInferior {
		lastStep = reducedByKarapace
	}
	v, err := s.find(ctx, versions, sub, withSteps(candidates, lastStep)...)
	if v != nil || err != nil {
		return v, err
	}
	if sent.Type == schema.JSON && isKey(sub.Subject) {
		return s.findRounded(ctx, versions, sub, candidates)
	}
	return s.findUnsorted(ctx, versions, sub, candidates)
}

// findRounded returns a version from Karapace that has a normalized JSON schema, except that Karapace has rounded its long numbers.
// They do not affect the encoding, but another ID would move keys to other partitions.
func (s *State) findRounded(ctx context.Context, versions []*Version, sub *Submission, candidates []*candidate) (*Version, error) {
	if !candidates[0].normalized {
		return nil, nil
	}
	sorted := slices.DeleteFunc(versions, func(v *Version) bool {
		return !s.hasUse(v.ID, func(use *Version) bool { return use.Sorted })
	})
	return s.find(ctx, sorted, sub, withLoose(candidates)...)
}

// findUnsorted returns a copied version that has a normalized Protobuf file in its original order. Karapace's normalization does not
// sort fields, enum values or imports.
func (s *State) findUnsorted(ctx context.Context, versions []*Version, sub *Submission, candidates []*candidate) (*Version, error) {
	if c := candidates[0]; c.search == nil || !c.normalized || c.rewritten || c.parsed.Protobuf().Ambiguous() {
		return nil, nil
	}
	copied := slices.DeleteFunc(versions, func(v *Version) bool { return !s.HasForeignGUID(s.SchemaOf(v)) })
	return s.find(ctx, copied, sub, withSteps(withLoose(candidates), resolves)...)
}

// contractsToKeep returns a candidate for each set of metadata and rules with which an existing version serves a registration.
func (s *State) contractsToKeep(sub *Submission, sent, completed *candidate) []*candidate {
	if !s.Config(sub.Subject).addsToContracts() {
		return []*candidate{sent, completed}
	}
	candidates := []*candidate{completed}
	if completed.RuleSet != nil { // a version from before these settings lacks their rules
		return candidates
	}
	// Producers keep the IDs that they have in Confluent. There, a subject with settings inherits none, and the normalization of
	// Avro and JSON schemas drops their metadata.
	own := s.configs.get(sub.Subject)
	if own != nil && !own.addsToContracts() || sent.normalized && sent.Type != schema.Protobuf && sent.Metadata == nil {
		candidates = append(candidates, sent)
	}
	if own != nil {
		candidates = append(candidates, s.completedWith(sent, sub, *own))
	}
	return candidates
}

// Number returns the number of the version that Commit adds.
func (r *Registration) Number() int32 { return r.version.Number }

// Schema returns the schema of the new version, which the caller must not change. Only an import has its ID before Commit.
func (r *Registration) Schema() *Schema { return &r.schema }

// Commit returns the new version with its schema and its records. s is the newest state. The error is ErrChanged if
// anything that Prepare read differs in it.
func (r *Registration) Commit(s *State, nowMillis int64) (*Version, *Schema, []coordinator.Record, error) {
	v := r.version
	if !r.holdsIn(s) {
		return nil, nil, nil, ErrChanged
	}
	if s.isReferenced(v.Subject, v.Number) && !r.base.isReferenced(v.Subject, v.Number) || r.missesKeyIn(s) {
		return nil, nil, nil, ErrChanged
	}
	// An import must keep the IDs of a registry that has no limit.
	if counts := s.subjects.get(v.Subject); counts != nil && counts.versions >= maxVersions && r.schema.ID == 0 && s.versions.get(v.key()) == nil {
		return nil, nil, nil, Errorf(CodeNotPermitted, "Subject '%s' has the maximum of %d versions, including soft-deleted ones; "+
			"permanently delete those that no record needs, or use another subject.", v.Subject, maxVersions)
	}
	stored, records, err := r.identifyIn(s)
	if err != nil {
		return nil, nil, nil, err
	}
	if v.ID == 0 { // the new version replaces soft-deleted ones with the same schema
		for old := range s.uses.under(number(stored.ID) + name(v.Subject)) {
			if old.Deleted && !s.isReferenced(old.Subject, old.Number) {
				records = append(records, old.recordKey().tombstone())
			}
			if old.Copied { // lookups still need the origin of the text
				v.Copied, v.Sorted = true, old.Sorted
			}
		}
	}
	if mark := s.copies.get(v.Subject); mark != nil && mark.Missing { // the subject now has a separate history
		records = append(records, Key{Kind: KindCopy, Subject: v.Subject}.tombstone())
	} else {
		records = append(records, s.recordNumberFloor(v.Subject, r.floor)...)
	}
	v.ID, v.ReadMillis = stored.ID, min(v.ReadMillis, nowMillis) // the client's clock may be ahead
	if v.Millis == 0 {
		v.Millis = nowMillis
	} else {
		v.ImportMillis = nowMillis
	}
	return &v, stored, append(records, v.record()), nil
}

func (r *Registration) holdsIn(s *State) bool {
	base, subject := r.base, r.version.Subject
	return s.subjects.get(subject) == base.subjects.get(subject) && s.Mode(subject) == base.Mode(subject) &&
		s.configs.get(subject) == base.configs.get(subject) && s.configs.get(Global) == base.configs.get(Global) &&
		!slices.ContainsFunc(r.schema.References, func(ref Reference) bool { return s.versions.get(ref.key()) != base.versions.get(ref.key()) })
}

// identifyIn is identify, except that a key keeps the ID that it shares, although others can have the same content.
func (r *Registration) identifyIn(s *State) (*Schema, []coordinator.Record, error) {
	if r.shared == nil {
		return s.identify(r.version.Subject, r.schema, r.IDFloor)
	}
	if s.Schema(r.shared.ID) != r.shared {
		return nil, nil, ErrChanged
	}
	return r.shared, nil, nil
}

// identify returns the stored schema for a content, and the records that add it if it is new.
func (s *State) identify(subject string, wanted Schema, floor int32) (*Schema, []coordinator.Record, error) {
	var skip []coordinator.Record
	if wanted.ID != 0 {
		if err := s.checkImport(&wanted); err != nil {
			return nil, nil, err
		}
		if stored := s.Schema(wanted.ID); stored != nil {
			return stored, nil, nil
		}
	} else {
		if stored := s.reusable(subject, wanted.digest); stored != nil {
			return stored, nil, nil
		}
		lastID := max(s.Floor(0), floor)
		if lastID == math.MaxInt32 {
			return nil, nil, Errorf(CodeNotPermitted, "All schema IDs up to %d are assigned; only imports with unused IDs are possible.", lastID)
		}
		wanted.ID, wanted.GUID = lastID+1, s.newGUID(&wanted, lastID+1)
		skip = s.recordSkip()
	}
	if s.guidTaken(wanted.GUID, &wanted) {
		return nil, nil, Errorf(CodeNotPermitted, "GUID %s belongs to another schema.", wanted.GUID)
	}
	records := []coordinator.Record{wanted.record()}
	if wanted.ID > s.lastID {
		records = append(records, Key{Kind: KindCounter}.record(counterValue{LastID: wanted.ID}))
	}
	return &wanted, append(records, skip...), nil
}

// reusable returns the stored schema whose ID a new version gets, or nil. If both clusters of a mirror have assigned an ID to
// it, the ID that is not displaced wins, because equal keys need equal IDs. Other subjects regain their displaced IDs, which
// the records that a failback has saved need.
func (s *State) reusable(subject, digest string) *Schema {
	var inUse *Schema
	for stored := range s.digests.under(digest) {
		if !isKey(subject) && first(s.uses.under(number(stored.ID)+name(displacedSubject(&Version{Subject: subject, ID: stored.ID})))) != nil {
			return stored
		}
		if inUse == nil && !s.isOnlyDisplaced(stored.ID) {
			inUse = stored
		}
	}
	return cmp.Or(inUse, first(s.digests.under(digest)))
}

func (s *State) isOnlyDisplaced(id int32) bool {
	for v := range s.Uses(id) {
		if Undisplaced(v.Subject) == v.Subject {
			return false
		}
	}
	return true
}

// newGUID returns the GUID for a schema with a new ID. A schema that this registry has lost, or has not received from
// a mirror's source, may have had the same content, while the versions that it referenced had other schemas.
func (s *State) newGUID(wanted *Schema, id int32) string {
	if mayFollowUnknownIDs(id) && len(wanted.References) > 0 {
		return s.digestGUID(wanted)
	}
	return s.unambiguousGUID(wanted)
}

// unambiguousGUID returns the schema's GUID or, if another content has that, the start of a digest.
func (s *State) unambiguousGUID(wanted *Schema) string {
	if !s.guidTaken(wanted.GUID, wanted) {
		return wanted.GUID
	}
	return s.digestGUID(wanted)
}

// digestGUID returns a GUID that covers the content of a schema and of all schemas that it references.
func (s *State) digestGUID(wanted *Schema) string {
	digest := wanted.digest
	if closure := s.closure(wanted.References); closure != "" {
		digest = digest[:16] + closure
	}
	guid, _ := ParseGUID(digest[:32])
	return guid
}

// guidTaken reports whether a GUID has, or may have had, another meaning than a wanted schema. Without a closure, as release 0.4.0
// retires schemas, nothing shows what the references have led to.
func (s *State) guidTaken(guid string, wanted *Schema) bool {
	if served := s.ByGUID(guid); len(served) > 0 {
		return s.differs(served[0], wanted)
	}
	if revived := s.Assigned(wanted.ID); revived != nil && revived.GUID == guid {
		return false // checkImport has compared them
	}
	for retired := range s.guids.under(guid) {
		if s.differs(retired, wanted) || retired.Closure == "" && len(wanted.References) > 0 && guid != s.digestGUID(wanted) {
			return true
		}
	}
	return false
}
