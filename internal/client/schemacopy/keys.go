package schemacopy

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// A key contains its schema ID, so another ID sends it to another partition. A copy does not know the texts that producers send,
// and can only name the subjects in which their IDs are uncertain. The operator must check each one, so the lists are complete.

const keyAdvice = "before you switch those producers, compare the IDs that they get from both registries; " +
	"see docs/applications/schema-key-faults.md"

// form is equal for the spellings of a schema.
type form [sha256.Size]byte

// spellings groups the IDs of a registry by their form.
type spellings struct {
	*snapshot
	byKarapace func(id int) bool
	forms      map[int]form
	ids        map[form]map[int]bool
	nested     map[int]bool // the Protobuf IDs with a likely record type whose index is ambiguous
}

// warnOfKeys names the subjects whose producers can get another ID in Chronik.
func (s *snapshot) warnOfKeys(byKarapace func(id int) bool) {
	all := spellings{s, byKarapace, map[int]form{}, map[form]map[int]bool{}, map[int]bool{}}
	names := slices.DeleteFunc(slices.Clone(s.names), func(name string) bool { return strings.HasSuffix(name, "-value") })
	for _, name := range names {
		for _, v := range s.subjects[name].versions {
			all.add(v)
		}
	}
	var respelled, nested []string
	for _, name := range names {
		versions := s.subjects[name].versions
		if strings.HasSuffix(name, ".proto") { // no record has the ID of an import
			continue
		}
		if slices.ContainsFunc(versions, func(v subjects.Entry) bool { return all.isUncertain(v, map[int]bool{}) }) {
			respelled = append(respelled, strconv.Quote(name))
		}
		if strings.HasSuffix(name, "-key") && slices.ContainsFunc(versions, func(v subjects.Entry) bool { return all.nested[v.ID] }) {
			nested = append(nested, strconv.Quote(name))
		}
	}
	if len(respelled) > 0 {
		s.warnf("the source has several IDs for one schema in the subjects %s or in their imports, so a producer can get another ID, "+
			"and send its keys to other partitions; %s", strings.Join(respelled, ", "), keyAdvice)
	}
	if len(nested) > 0 {
		s.warnf("the Protobuf files of the subjects %s have a map and a nested message that no field uses, so a producer can get another ID, "+
			"also in a further subject, and send its keys to other partitions; %s", strings.Join(nested, ", "), keyAdvice)
	}
}

// add records the form of a version.
func (s spellings) add(v subjects.Entry) {
	if _, found := s.forms[v.ID]; found {
		return
	}
	var references []string
	for _, r := range v.References {
		references = append(references, fmt.Sprint(r))
	}
	slices.Sort(references)
	f := sha256.Sum256(fmt.Appendf(nil, "%q", append(slices.Compact(references), v.Type, s.normalText(v), contractText(v))))
	if s.ids[f] == nil {
		s.ids[f] = map[int]bool{}
	}
	s.forms[v.ID], s.ids[f][v.ID] = f, true
}

// normalText returns the text without what lookups can ignore.
func (s spellings) normalText(v subjects.Entry) string {
	if isJSON(v) && !s.byKarapace(v.ID) { // Confluent and Chronik distinguish the same spellings
		return v.Text
	}
	parsed, err := s.parse(v)
	switch {
	case err != nil:
		return v.Text
	case parsed.Type() == schema.Avro:
		return parsed.CoercedAvroIdentity()
	case parsed.Type() == schema.Protobuf:
		s.nested[v.ID] = protobuf.NewWriter(parsed.Protobuf(), v.Text, false).AmbiguousRecordType() != ""
	}
	return parsed.Normalized()
}

func contractText(v subjects.Entry) string {
	return schema.Unified(string(v.Metadata)) + schema.Unified(string(v.RuleSet))
}

// isUncertain reports whether a schema has several IDs, or has a Protobuf import with several. A serializer looks up
// its imports, and references the versions that it finds.
func (s spellings) isUncertain(v subjects.Entry, visited map[int]bool) bool {
	if visited[v.ID] {
		return false
	}
	visited[v.ID] = true
	if len(s.ids[s.forms[v.ID]]) > 1 {
		return true
	}
	return schema.Type(v.Type) == schema.Protobuf && slices.ContainsFunc(v.References, func(r subjects.Reference) bool {
		used, ok := s.referenced(r.Subject, r.Version)
		return ok && s.isUncertain(used, visited)
	})
}
