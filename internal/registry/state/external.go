package state

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// Assigned returns the schema with an ID, also if it was deleted permanently. It returns nil if the ID is unused, or
// if a copy has only reserved it.
func (s *State) Assigned(id int32) *Schema {
	stored := s.schemas.get(number(id))
	if stored != nil && stored.Retired != "" && schema.IsReservation(int(id), stored.GUID) {
		return nil
	}
	return stored
}

// LastCopyMillis returns the time up to which copies have read the registry that has some versions, or 0. For another import that
// has kept a version's timestamp, that is the time of the import.
func (s *State) LastCopyMillis(source []*schemalog.Version) (millis int64) {
	for _, theirs := range source {
		for v := range s.uses.under(number(theirs.ID) + name(theirs.Subject)) {
			millis = max(millis, cmp.Or(v.ReadMillis, v.ImportMillis))
		}
	}
	return millis
}

// FollowsCopy reports whether a version was registered after a copy had read another registry's version with that number.
// The copied version was then deleted permanently, which leaves no trace while its ID is in use.
func (s *State) FollowsCopy(ours *Version, theirs *schemalog.Version) bool {
	first, err := s.Version(ours.Subject, 1, All)
	if err != nil || !ours.Registered {
		return false
	}
	if first.Registered { // a copy skips a whole subject if any of its versions conflicts
		ours = first
	}
	for v := range s.uses.under(number(theirs.ID)) {
		if v.ReadMillis > 0 && theirs.Millis <= v.ReadMillis && v.addedMillis() <= ours.Millis {
			return true
		}
	}
	return false
}

// NeverCopied reports whether the registry is known to have received no copy, which would have imported a version or reserved IDs.
func (s *State) NeverCopied() bool {
	for v := range s.versions.under("") {
		if !v.Registered || v.Copied {
			return false
		}
	}
	for stored := range s.schemas.under("") {
		if stored.Retired != "" && s.Assigned(stored.ID) == nil {
			return false
		}
	}
	return true
}

// contentOf converts another registry's schema, with one spelling of its references.
func contentOf(theirs *schemalog.Schema, references []schema.Reference) Content {
	content := Content{Type: theirs.Type, Text: theirs.Text}
	for _, r := range references {
		content.References = append(content.References, Reference{Name: r.Name, Subject: r.Subject, Version: int32(r.Version)})
	}
	// Both are optional, and records decode without them. An invalid one stays incomplete.
	_ = json.Unmarshal(theirs.Metadata, &content.Metadata)
	_ = json.Unmarshal(theirs.RuleSet, &content.RuleSet)
	return content
}

// ExplicitGUID returns the GUID of another registry's schema, or "" if an import derives the same one from the content.
func ExplicitGUID(theirs *schemalog.Schema) string {
	isLatest := func(r schema.Reference) bool { return r.Version == int(Latest) } // an import has a number instead
	if theirs.GUID != "" || theirs.Hashed == nil && !slices.ContainsFunc(theirs.References, isLatest) {
		return theirs.GUID
	}
	content := contentOf(theirs, theirs.Spelled)
	if theirs.Hashed != nil {
		content = contentOf(theirs.Hashed, theirs.Hashed.References)
	}
	return hasher{standIns: theirs.Hashed != nil}.guid(&content)
}

// Matches reports whether another registry's schema is the assigned one, although each registry may format it in its own way.
func (s *State) Matches(stored *Schema, theirs *schemalog.Schema) bool {
	content := contentOf(theirs, theirs.References)
	if stored.Retired != "" {
		return s.retiredMatches(stored, &Submission{Content: content, ID: stored.ID, GUID: ExplicitGUID(theirs), Normalize: theirs.Sorted, Copied: true})
	}
	sameReferences := slices.EqualFunc(sortedByName(stored.References), sortedByName(content.References), func(a, b Reference) bool {
		return a.Name == b.Name && a.Subject == b.Subject && (a.Version == b.Version || b.Version == Latest) // a copy pins Latest
	})
	if content.Type != stored.Type || !sameReferences {
		return false
	}
	other := &Schema{ID: stored.ID, Content: stored.Content}
	other.Text = content.Text
	if other.guid() == stored.GUID || schema.SameText(other.Text, stored.Text) {
		return true
	}
	a, errA := s.Parse(stored, nil)
	b, errB := s.Parse(other, nil)
	if errA == nil && errB == nil && (a.Normalized() == b.Normalized() || a.Reprints(b, other.Text) || theirs.ByKarapace() && a.SameInKarapace(b)) {
		return true
	}
	parse := func(text string) (*schema.Schema, error) {
		other.Text = text
		return s.Parse(other, nil)
	}
	return theirs.ByKarapace() && stored.Type == schema.Protobuf && schema.SameWithoutEscapes(stored.Text, content.Text, parse)
}

// IsRetired reports whether an import is of a permanently deleted schema. Only the GUID and the digest remain to be compared.
func (s *State) IsRetired(sub *Submission) bool {
	stored := s.Assigned(sub.ID)
	return stored != nil && stored.Retired != "" && s.retiredMatches(stored, sub)
}

func (s *State) retiredMatches(stored *Schema, sub *Submission) bool {
	if guid, _ := ParseGUID(sub.GUID); guid == stored.GUID || sub.guid() == stored.GUID {
		return true
	}
	c, err := s.compileImport(sub)
	return err == nil && c.digest() == stored.Retired
}
