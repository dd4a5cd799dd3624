package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// prepareImport prepares a registration that keeps its ID. Nothing is inherited or compared, and nothing is overwritten.
func (s *State) prepareImport(sub *Submission) (*Registration, error) {
	c, err := s.compileImport(sub)
	if err != nil {
		return nil, err
	}
	r := &Registration{
		Irregular: c.parsed == nil || c.parsed.Irregular(),
		Rewritten: c.rewritten,
		base:      s,
		schema:    Schema{ID: sub.ID, Content: c.Content, Unparsed: c.parsed == nil, GUID: c.guid(), digest: c.digest()},
		version:   Version{Subject: sub.Subject, Number: sub.Version, ID: sub.ID, Millis: sub.Millis, Deleted: sub.Deleted},
	}
	r.version.EmptyMetadata, r.version.EmptyValues = sub.hasEmptyMetadata(), sub.origin().of(c.Metadata)
	r.version.Copied, r.version.Sorted, r.version.ReadMillis = sub.Copied, sub.Sorted, max(sub.ReadMillis, 0)
	// Confluent derives the GUID from its own format of the text. HasCopiedPlaceholders also needs that GUID.
	if sub.Copied || c.addsPlaceholders(sub) {
		r.schema.GUID = sub.guid()
	}
	if r.schema.GUID, err = s.importedGUID(&r.schema, sub.GUID); err != nil {
		return nil, err
	}
	r.schema.Source, err = sourceOf(sub, c, r.schema.GUID)
	if err != nil {
		return nil, err
	}
	old := s.versions.get(r.version.key())
	if sub.Version <= 0 {
		old = last(collect(s.uses.under(number(sub.ID)+name(sub.Subject)), Live))
	}
	conflict := s.checkImport(&r.schema)
	if old != nil && old.ID != sub.ID {
		conflict = Errorf(CodeNotPermitted, "Version %d of subject '%s' has schema %d, and cannot be overwritten; delete it permanently first.",
			old.Number, old.Subject, old.ID)
	}
	if old == nil && !sub.Copied && s.contradictsPin(sub.Subject, sub.Version, r.schema.digest) {
		conflict = Errorf(CodeNotPermitted, "Version %d of subject '%s' had another schema, which a deleted schema references; "+
			"use another version number.", sub.Version, sub.Subject)
	}
	switch mode := s.Mode(sub.Subject); {
	case conflict == nil && old != nil && old.Deleted == sub.Deleted:
		return &Registration{Existing: old}, nil
	case mode != Import:
		return nil, wrongMode(sub.Subject, mode, Import)
	case conflict != nil:
		return nil, conflict
	case old != nil:
		r.version.Number, r.version.Millis = old.Number, cmp.Or(sub.Millis, old.Millis)
		r.version.EmptyValues, r.version.Copied, r.version.Sorted = old.EmptyValues, old.Copied, old.Sorted
	case sub.Version <= 0:
		r.version.Number, err = s.nextVersion(sub.Subject, s.highestNumber(sub.Subject), func(int32) string { return r.schema.digest })
	}
	return r, err
}

// importedGUID returns the requested GUID, or else the one that the ID has or would get.
func (s *State) importedGUID(wanted *Schema, requested string) (string, error) {
	if requested != "" {
		guid, valid := ParseGUID(requested)
		if !valid {
			return "", invalidSchema("%.60q is not a GUID.", requested)
		}
		return guid, nil
	}
	if old := s.Assigned(wanted.ID); old != nil {
		return old.GUID, nil
	}
	return s.unambiguousGUID(wanted), nil
}

// checkImport returns an error if an ID has, or once had, another content or GUID.
func (s *State) checkImport(wanted *Schema) error {
	switch old := s.Assigned(wanted.ID); {
	case old == nil:
	case s.differs(old, wanted):
		return Errorf(CodeNotPermitted, "Overwrite new schema with id %d is not permitted: the ID was assigned to another schema, "+
			"and IDs are never reused.", wanted.ID)
	case s.mayDiffer(old, wanted):
		return Errorf(CodeNotPermitted, "Schema %d was deleted permanently, and its references now lead to schemas with higher IDs, which "+
			"may differ; first import the referenced versions with their former IDs.", wanted.ID)
	case old.GUID != wanted.GUID:
		return Errorf(CodeNotPermitted, "Schema %d has the GUID %s, which cannot change to %s.", wanted.ID, old.GUID, wanted.GUID)
	}
	return nil
}

// ImportRetired returns the records that adopt what another registry has kept of a permanently deleted schema. It returns none
// if the ID is assigned here.
func (s *State) ImportRetired(id int32, theirs Schema) ([]coordinator.Record, error) {
	guid, isGUID := ParseGUID(theirs.GUID)
	isInvalid := func(p pin) bool {
		subject, err := ParseSubject(p.Subject)
		return err != nil || subject != p.Subject || p.Version <= 0 || !isDigest(p.Digest)
	}
	hasDigests := isDigest(theirs.Retired) && (theirs.Closure == "" || isDigest(theirs.Closure))
	if id <= 0 || !isGUID || !hasDigests || slices.ContainsFunc(theirs.Pins, isInvalid) {
		return nil, invalidSchema("send a positive ID, and the record that %s has for a permanently deleted schema.", Topic)
	}
	if s.Assigned(id) != nil {
		return nil, nil
	}
	if err := s.checkWritable(Global); err != nil {
		return nil, err
	}
	retired := Schema{ID: id, GUID: guid, Retired: theirs.Retired, Pins: theirs.Pins, Closure: theirs.Closure}
	return []coordinator.Record{retired.record(), Key{Kind: KindCounter}.record(counterValue{LastID: max(id, s.lastID)})}, nil
}

func isDigest(text string) bool {
	sum, err := hex.DecodeString(text)
	return err == nil && len(sum) == sha256.Size
}
