package schemacopy

import (
	"crypto/md5"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
)

// Confluent treats a schema with empty metadata and one without metadata as different schemas. Serializers send none. If they
// find no such version, Confluent repeats their lookup with the metadata and rules that a new version would inherit.

const emptyMetadata = "{}"

func hasEmptyMetadata(v subjects.Entry) bool { return string(v.Metadata) == emptyMetadata }

// adaptEmptyMetadata gives all imports of an ID either empty metadata or none, and reports the subjects in which that affects lookups.
func (p *Plan) adaptEmptyMetadata() {
	needsEmpty := p.from.idsThatNeedEmptyMetadata()
	for _, v := range p.to.versions { // an ID keeps its form
		needsEmpty[v.ID] = hasEmptyMetadata(v)
	}
	for i, v := range p.Imports {
		if needsEmpty[v.ID] {
			p.Imports[i].Metadata = json.RawMessage(emptyMetadata)
		} else if hasEmptyMetadata(v) {
			p.Imports[i].Metadata = nil
		}
	}
	isAffected := func(v subjects.Entry) bool {
		return !v.Deleted && (needsEmpty[v.ID] != hasEmptyMetadata(v) || needsEmpty[v.ID] && !p.from.keepsLookup(v, needsEmpty))
	}
	var affected []string
	for _, name := range p.changedSubjects() {
		if slices.ContainsFunc(p.from.subjects[name].versions, isAffected) {
			affected = append(affected, strconv.Quote(name))
		}
	}
	if len(affected) > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("Confluent distinguishes empty metadata from none, so producers of the subjects %s "+
			"can get another ID there; if they have auto.register.schemas=false, register their schemas again", strings.Join(affected, ", ")))
	}
}

// idsThatNeedEmptyMetadata returns the IDs that would otherwise take the serializers' lookups from another ID of their subject.
func (s *snapshot) idsThatNeedEmptyMetadata() map[int]bool {
	ids, found := map[int]bool{}, map[int]bool{} // serializers find the latter in some subject
	for _, v := range s.versions {
		if !v.Deleted && (!hasEmptyMetadata(v) || !s.yieldsToInherited(v)) {
			found[v.ID] = true
		}
	}
	for _, v := range s.versions {
		if hasEmptyMetadata(v) && (len(s.twins(v)) > 0 || !v.Deleted && !found[v.ID]) {
			ids[v.ID] = true
		}
	}
	return ids
}

// keepsLookup reports whether serializers find the same ID in Confluent for the schema of a version that has empty metadata there.
func (s *snapshot) keepsLookup(v subjects.Entry, needsEmpty map[int]bool) bool {
	if slices.ContainsFunc(s.twins(v), func(twin subjects.Entry) bool { return !twin.Deleted }) || s.yieldsToInherited(v) {
		return true
	}
	latest, known := s.subjects[v.Subject].inheritsFrom(s.subjects[subjects.Global])
	return known && needsEmpty[latest.ID] && sameJSON(latest.RuleSet, v.RuleSet)
}

// twins returns the versions that differ from a version of their subject only in their ID, and in lacking its empty metadata.
func (s *snapshot) twins(v subjects.Entry) (twins []subjects.Entry) {
	for _, other := range s.subjects[v.Subject].versions {
		if len(other.Metadata) == 0 && other.ID != v.ID && other.Text == v.Text && sameContent(s, v, s, other) {
			twins = append(twins, other)
		}
	}
	return twins
}

// yieldsToInherited reports whether serializers pass over a version with empty metadata, and find its schema with the inherited
// metadata. In Chronik, that applies only to a version from Confluent, whose GUID covers the empty metadata.
func (s *snapshot) yieldsToInherited(v subjects.Entry) bool {
	latest, known := s.subjects[v.Subject].inheritsFrom(s.subjects[subjects.Global])
	if !known || sameJSON(latest.Metadata, nil) || !sameJSON(v.RuleSet, nil) || v.GUID == bareGUID(v) {
		return false
	}
	v.Metadata, v.RuleSet = latest.Metadata, latest.RuleSet
	return slices.ContainsFunc(s.subjects[v.Subject].versions, func(other subjects.Entry) bool {
		return !other.Deleted && other.Text == v.Text && sameContent(s, v, s, other)
	})
}

// inheritsFrom returns the latest live version, unless settings add to the metadata or the rules that a new version inherits from it.
func (s subject) inheritsFrom(global subject) (_ subjects.Entry, known bool) {
	for _, setting := range []string{"defaultMetadata", "overrideMetadata", "defaultRuleSet", "overrideRuleSet"} {
		if s.config[setting] != nil || global.config[setting] != nil {
			return subjects.Entry{}, false
		}
	}
	for _, v := range slices.Backward(s.versions) {
		if !v.Deleted {
			return v, true
		}
	}
	return subjects.Entry{}, false
}

// bareGUID returns the GUID that a registry derives for a version's schema without metadata and rules.
func bareGUID(v subjects.Entry) string {
	content := []byte(v.Text)
	for _, r := range v.References {
		content = binary.BigEndian.AppendUint32(append(content, r.Name+r.Subject...), uint32(r.Version))
	}
	return schema.GUID(md5.Sum(content)).String()
}
