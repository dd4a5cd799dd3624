package schemacopy

import (
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

func TestSubjectsThatReferenceEachOtherAreImportedInTheOrderOfReferences(t *testing.T) {
	from := newSnapshot()
	putVersion(from, "a", 1, 2, subjects.Reference{Name: "b", Subject: "b", Version: 2})
	first, second := avroVersion("b", 3, `"int"`, subjects.Reference{Name: "a", Subject: "a", Version: 1}), avroVersion("b", 1, `"int"`)
	first.Number, second.Number = 1, 2
	from.put(subject{name: "b", versions: []subjects.Entry{{Version: first}, {Version: second}}})
	putVersion(from, "circular", 1, 4, subjects.Reference{Name: "c", Subject: "circular", Version: 1})
	var ids []int
	for _, v := range newPlan(from, newSnapshot()).Imports {
		ids = append(ids, v.ID)
	}
	if want := []int{1, 2, 3, 4}; !slices.Equal(ids, want) {
		t.Errorf("imports the IDs %v, want %v", ids, want)
	}
}

func TestACopyWarnsThatAReferenceThroughAnAliasStaysUnparsed(t *testing.T) {
	from := newSnapshot()
	putVersion(from, "new", 1, 1)
	from.put(subject{name: "old", config: subjects.Config{"alias": "new"}})
	putVersion(from, "direct", 1, 2, subjects.Reference{Name: "o", Subject: "old", Version: 1})
	putVersion(from, "indirect", 1, 3, subjects.Reference{Name: "d", Subject: "direct", Version: 1})
	warnings := strings.Join(newPlan(from, newSnapshot()).Warnings, "\n")
	if strings.Count(warnings, `unparsed text: it references version 1 of "old" through an alias`) != 2 {
		t.Errorf("warns %q", warnings)
	}
}

func TestACopyWarnsOfARecordWhoseStoredNameSelectsAnotherType(t *testing.T) {
	const text = `{"type":"record","name":"x.Node","fields":[{"name":"head","type":{"type":"fixed","name":"Node","namespace":"","size":1}},` +
		`{"name":"next","type":["null","x.Node"]}]}`
	from, v := newSnapshot(), avroVersion("a", 1, text)
	v.Number, v.Type = 1, "AVRO"
	from.put(subject{name: "a", versions: []subjects.Entry{{Version: v}}})
	if warnings := strings.Join(newPlan(from, newSnapshot()).Warnings, "\n"); !strings.Contains(warnings, "Java reads record x.Node as") {
		t.Errorf("warns %q", warnings)
	}
}

func TestACopyFromKarapaceWarnsIfTwoReferencesMakeAShortenedNameAmbiguous(t *testing.T) {
	from := newSnapshot()
	put := func(name string, id int, text string, references ...subjects.Reference) {
		v := avroVersion(name, id, text, references...)
		v.Number, v.Type = 1, "AVRO"
		from.put(subject{name: name, config: subjects.Config{}, versions: []subjects.Entry{{Version: v}}})
	}
	put("plain", 1, `{"type":"fixed","name":"Node","size":1}`)
	put("node", 2, `{"type":"record","name":"x.Node","fields":[{"name":"next","type":["null","x.Node"]}]}`)
	put("both", 3, `["Node","x.Node"]`, subjects.Reference{Name: "Node", Subject: "plain", Version: 1}, subjects.Reference{Name: "x.Node", Subject: "node", Version: 1})
	from.adaptKarapace(func(id int) bool { return id != 3 })
	if len(from.warnings) != 1 || !strings.Contains(from.warnings[0], "(ID 3), Java reads record x.Node as") {
		t.Errorf("warns %q", from.warnings)
	}
}
