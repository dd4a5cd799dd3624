package state

import (
	"cmp"
	"context"
	"encoding/binary"
	"reflect"
	"slices"

	"github.com/chronik-stream/chronik/internal/schema"
)

// Joins need equal keys in equal partitions, and the schema ID is part of a key. Equal contents alone do not give a producer one ID
// in all topics: the stored text can have the spelling of another registry or of release 0.4.0, and a copy can have several IDs for it.

// sharedKey returns the schema that a completed candidate finds in the subjects of keys, if a new version of its subject should
// have that schema. Otherwise, it returns nil.
func (s *State) sharedKey(ctx context.Context, sub *Submission, c *candidate) (*Schema, error) {
	isNumbered := sub.Version != 0 || c.Metadata.property(versionProperty) != "" // the number becomes part of the content
	if !isKey(sub.Subject) || isNumbered || c.search != nil && !c.search.forKey {
		return nil, nil
	}
	if stored, err := s.uninheritedKey(ctx, sub, c); stored != nil || err != nil {
		return stored, err
	}
	outline := outlineOf(&c.Content)
	own := slices.DeleteFunc(s.Versions(sub.Subject, OnlyDeleted), func(v *Version) bool {
		return s.SchemaOf(v).outline != outline || !c.mayShare(s.SchemaOf(v))
	})
	candidates := withSteps([]*candidate{c}, convertedByJava)
	v, err := s.find(ctx, own, sub, candidates...)
	switch {
	case err != nil:
	case v != nil && s.isCopied(v.ID): // it can be the ID of another spelling
		copied := slices.DeleteFunc(s.preferOwn(sub.Subject, c), func(v *Version) bool { return !s.isCopied(v.ID) })
		v, err = s.find(ctx, copied, sub, candidates...)
	case v == nil:
		others := s.preferOwn(sub.Subject, c)
		v, err = s.find(ctx, others, sub, candidates...)
		if v == nil && err == nil {
			find := s.findUnsorted
			if c.Type == schema.JSON {
				find = s.findRounded
			}
			v, err = find(ctx, others, sub, []*candidate{c})
		}
	}
	if v == nil || err != nil || !s.suitsNewVersion(sub, c, v) {
		return nil, err
	}
	return s.SchemaOf(v), nil
}

// missesKeyIn reports whether a key subject has gained a schema that sharedKey might select, since the registration was prepared.
func (r *Registration) missesKeyIn(s *State) bool {
	if r.searched == nil || r.shared != nil || !isKey(r.version.Subject) {
		return false
	}
	ofKey := func(v *Version) bool { return isKey(v.Subject) }
	for stored := range s.outlines.under(outlineOf(&r.searched.Content)) {
		if !r.base.hasUse(stored.ID, ofKey) && s.hasUse(stored.ID, ofKey) && r.searched.mayShare(stored) {
			return true
		}
	}
	return false
}

// uninheritedKey returns the copied schema that Confluent would select, where a subject with settings inherits no global metadata or
// normalization. As in contractsToKeep, a version must not evade rules.
func (s *State) uninheritedKey(ctx context.Context, sub *Submission, c *candidate) (*Schema, error) {
	own := s.configs.get(sub.Subject)
	if own == nil || c.RuleSet != nil {
		return nil, nil
	}
	uninherited := s.completedWith(c, sub, *own)
	uninherited.loose = c.normalized && !s.confluentNormalizes(sub)
	if !uninherited.loose && reflect.DeepEqual(uninherited.Metadata, c.Metadata) {
		return nil, nil
	}
	v, err := s.find(ctx, liveFromConfluent(s.keyVersions(c)), sub, withSteps([]*candidate{uninherited}, convertedByJava)...)
	if v == nil || err != nil || !s.suitsNewVersion(sub, c, v) {
		return nil, err
	}
	return s.SchemaOf(v), nil
}

// keepCopiedID returns the copied version that served a producer before the found one was registered, or else the found one. The
// source has adapted the producer's text, so another client's registration of the same file can match that text better.
func (s *State) keepCopiedID(ctx context.Context, sub *Submission, sent, completed *candidate, found *Version) (*Version, error) {
	if !mayHaveKeys(sub.Subject) || found.Copied || s.isCopied(found.ID) {
		return found, nil
	}
	contract, earlier := &candidate{Content: s.SchemaOf(found).Content}, *sub
	earlier.Among = func(v *Version) bool {
		return v.Copied && v.Number < found.Number && contract.hasContractOf(s.SchemaOf(v))
	}
	if !slices.ContainsFunc(s.Versions(sub.Subject, Live), earlier.Among) {
		return found, nil
	}
	v, err := s.findRegistered(ctx, &earlier, sent, completed, false)
	if v == nil || s.servesPoorly(sent, v) { // the producer has then superseded it
		return found, err
	}
	return v, err
}

// preferCopiedKey reconsiders the version that a key has found in its subject. Confluent has separate IDs for the spellings of a
// schema, and gives a producer the same one in every subject. If a copy has brought that ID, the result is the subject's version
// with it, or nil if the subject needs one. Other IDs do not apply, because a registration must not change the ID of a running producer.
func (s *State) preferCopiedKey(ctx context.Context, sub *Submission, c *candidate, found *Version, f Filter) (*Version, error) {
	stored := s.SchemaOf(found)
	if !isKey(sub.Subject) || !s.isCopied(found.ID) || !c.hasContractOf(stored) || len(c.References) != len(stored.References) {
		return found, nil
	}
	// Producers may have used any version that the subject had in the source, unless their normal form rules it out.
	if !found.Registered && (!c.normalized || !s.confluentNormalizes(sub) || s.isNormalForm(c, stored)) {
		return found, nil
	}
	shared, err := s.sharedKey(ctx, sub, c)
	if err != nil {
		return nil, err
	}
	if shared == nil || shared == stored || !s.isCopied(shared.ID) {
		return found, nil
	}
	own := func(f Filter) *Version { return last(collect(s.uses.under(number(shared.ID)+name(sub.Subject)), f)) }
	if !found.Registered && own(Live) == nil && own(OnlyDeleted) != nil { // an operator has chosen between the two IDs
		return found, nil
	}
	// Karapace and Chronik normalize less, so IDs in unrelated subjects can be those of two files, each with its own producers.
	hasBoth := func(v *Version) bool { return v.Copied && first(s.uses.under(number(found.ID)+name(v.Subject))) != nil }
	if !found.Registered && !(s.isNormalForm(c, shared) && s.hasUse(shared.ID, hasBoth)) {
		return found, nil
	}
	return cmp.Or(own(Live), own(f)), nil
}

// isCopied reports whether a copy has brought the ID of a version. A source text shows that even after the copied versions are gone.
func (s *State) isCopied(id int32) bool {
	return s.Schema(id).Source != nil || s.hasUse(id, (*Version).mayBeFromConfluent)
}

// isNormalForm reports whether a schema that a normalized candidate matches is also what Confluent would store for it.
func (s *State) isNormalForm(c *candidate, stored *Schema) bool {
	switch {
	case c.Type == schema.Protobuf:
		return slices.ContainsFunc(withSteps([]*candidate{c}, importWithOtherIndexes), func(c *candidate) bool { return s.sameSchema(c, stored) })
	case c.Type == schema.Avro && onlyRespelled(c.parsed):
		return s.equalAvro(c.coerced(c.parsed), stored)
	}
	return true
}

func (s *State) hasUse(id int32, wanted func(*Version) bool) bool {
	for v := range s.Uses(id) {
		if wanted(v) {
			return true
		}
	}
	return false
}

// keyVersions returns one version for each schema of keys that a candidate may share. It prefers a live one, and among those a
// copied one, which matches further candidates. The lowest ID is last, where a search prefers it.
func (s *State) keyVersions(c *candidate) (versions []*Version) {
	for stored := range s.outlines.under(outlineOf(&c.Content)) {
		var found *Version
		for v := range s.Uses(stored.ID) {
			if isKey(v.Subject) && (found == nil || found.Deleted || !v.Deleted && v.Copied && !found.Copied) {
				found = v
			}
		}
		if found != nil && c.mayShare(stored) {
			versions = append(versions, found)
		}
	}
	slices.SortFunc(versions, func(a, b *Version) int { return cmp.Compare(b.ID, a.ID) })
	return versions
}

// preferOwn returns keyVersions for a subject. Its copied versions come last, and count as live: a registration that replaces one
// of them must not change the result of the next search.
func (s *State) preferOwn(subject string, c *candidate) []*Version {
	var others, own []*Version
	for _, v := range s.keyVersions(c) {
		uses := collect(s.uses.under(number(v.ID)+name(subject)), All)
		if i := slices.IndexFunc(uses, (*Version).mayBeFromConfluent); i >= 0 {
			revived := *uses[i]
			revived.Deleted = false
			own = append(own, &revived)
		} else {
			others = append(others, v)
		}
	}
	slices.Reverse(own) // as in the subject, the newest is preferred
	return append(others, own...)
}

// outlineOf returns the part of a key that spares a search from visiting the schemas of all other topics.
func outlineOf(c *Content) string {
	return string(binary.BigEndian.AppendUint64(nil, schema.Outline(c.Type, c.Text)))
}

// mayShare selects among the schemas with the outline of a candidate. A schema that has inlined its references stays separate
// from the referencing one, as in Confluent. So does one with versionProperty, which later versions would inherit.
func (c *candidate) mayShare(stored *Schema) bool {
	if stored.Type != c.Type || stored.Unparsed || stored.Metadata.property(versionProperty) != "" {
		return false
	}
	if c.Type == schema.Protobuf {
		return c.search.mayFit(stored)
	}
	return slices.Equal(c.References, stored.References)
}

// suitsNewVersion reports whether a new version can have the schema of a version that a candidate has matched.
func (s *State) suitsNewVersion(sub *Submission, c *candidate, v *Version) bool {
	stored := s.SchemaOf(v)
	for _, r := range stored.References { // an import can have another version than in the candidate
		if _, err := s.referenced(r, Live, sub.Guard); err != nil {
			return false
		}
	}
	if c.search == nil || stored.digest == c.digest() {
		return true
	}
	parsed := s.parseProtobuf(stored, false)
	isDeleted := s.versions.get(v.key()).Deleted // see preferOwn
	if parsed == nil || isDeleted && (parsed.Ambiguous() || !s.HasForeignGUID(stored)) {
		return false // operators soft-delete a version to replace an ambiguous text, or one that release 0.4.0 has altered
	}
	// The file of another subject does not prove where this writer has its maps.
	return !c.search.writer.HidesOrder() || parsed.Ambiguous() || parsed.Guarded()
}
