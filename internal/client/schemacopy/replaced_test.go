package schemacopy

import (
	"fmt"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

func TestACopyRepeatsTheSoftDeletionOfAVersionThatWasRegisteredAgain(t *testing.T) {
	from, to := newSnapshot(), newSnapshot()
	for _, name := range []string{"again", "local", "later", "used"} {
		putVersion(from, name, 2, 7)
	}
	putVersion(to, "again", 1, 7)
	putVersion(to, "local", 1, 8)
	putVersion(to, "later", 3, 7)
	putVersion(to, "used", 1, 7)
	putVersion(to, "user", 1, 9, subjects.Reference{Name: "n", Subject: "used", Version: 1})
	var deleted []key
	for _, v := range newPlan(from, to).Deletions {
		deleted = append(deleted, keyOf(v))
	}
	if got, want := fmt.Sprint(deleted), `[version 1 of "again"]`; got != want {
		t.Errorf("soft-deletes %s, want %s", got, want)
	}
}

func TestACopyFromATopicKeepsTheSoftDeletionOfAVersionThatWasRegisteredAgain(t *testing.T) {
	from, to := newSnapshot(), newSnapshot()
	putVersion(from, "again", 1, 7)
	putVersion(to, "again", 2, 7)
	from.subjects["again"].config[levelSetting] = "NONE"
	if err := from.keepChanges(t.Context(), nil, to); err != nil {
		t.Fatal(err)
	}
	plan := newPlan(from, to)
	if len(plan.Imports) != 1 || !plan.Imports[0].Deleted || len(plan.Settings) > 0 {
		t.Errorf("imports %+v, and sets %v", plan.Imports, plan.Settings)
	}
}

func TestACopyFromATopicIsARepetitionAfterTheSourceHasReplacedTheCopiedVersion(t *testing.T) {
	from, to := newSnapshot(), newSnapshot()
	putVersion(from, "again", 2, 7)
	putVersion(to, "again", 1, 7)
	from.subjects["again"].config[levelSetting] = "NONE"
	if err := from.keepChanges(t.Context(), nil, to); err != nil {
		t.Fatal(err)
	}
	if plan := newPlan(from, to); len(plan.Settings) > 0 {
		t.Errorf("sets %v", plan.Settings)
	}
}

func TestACopyFromATopicKeepsRemovedSettingsAfterTheSourceHasPurgedTheCopiedVersion(t *testing.T) {
	from, to := newSnapshot(), newSnapshot()
	putVersion(from, "same", 1, 1)
	putVersion(to, "same", 1, 1)
	for name, id := range map[string]int{"purged": 2, "local": 100001} {
		putVersion(from, name, 2, 3)
		putVersion(to, name, 1, id)
		from.subjects[name].config[levelSetting] = "NONE"
	}
	if err := from.keepChanges(t.Context(), nil, to); err != nil {
		t.Fatal(err)
	}
	if plan := newPlan(from, to); len(plan.Settings) != 1 || plan.Settings[0].Subject != "local" {
		t.Errorf("sets %v", plan.Settings)
	}
}

func putVersion(s *snapshot, name string, number, id int, references ...subjects.Reference) {
	v := avroVersion(name, id, `"int"`, references...)
	v.Type, v.Number = "AVRO", number
	s.put(subject{name: name, config: subjects.Config{}, versions: []subjects.Entry{{Version: v}}})
}

func TestABackupSuppliesAReferencedVersionOnlyIfItHasAReferrer(t *testing.T) {
	from, to := newSnapshot(), newSnapshot()
	from.builtIn = &BuiltIn{}
	confirmed := subjects.Reference{Name: "a", Subject: "confirmed", Version: 1}
	putVersion(from, "confirmed", 1, 1)
	putVersion(from, "reused", 1, 2)
	putVersion(from, "old", 1, 3, confirmed)
	putVersion(to, "old", 1, 3, confirmed)
	putVersion(to, "new", 1, 5, confirmed, subjects.Reference{Name: "b", Subject: "reused", Version: 1})
	if plan := newPlan(from, to); len(plan.Imports) != 1 || plan.Imports[0].Subject != "confirmed" || len(plan.Omitted) != 1 {
		t.Errorf("imports %v, and omits %v", plan.Imports, plan.Omitted)
	}
	from.builtIn = nil
	if plan := newPlan(from, to); len(plan.Imports) != 2 || len(plan.Warnings) != 1 {
		t.Errorf("a copy from another source imports %v, and warns %v", plan.Imports, plan.Warnings)
	}
}

// If a deleted import is registered again, Confluent removes its former version, although a soft-deleted schema references it.
func TestACopyComparesAVersionWhoseImportOnlyOneRegistryHas(t *testing.T) {
	const imported = `syntax = "proto3"; message A {}`
	put := func(s *snapshot, name string, id int, text string, references ...subjects.Reference) {
		v := avroVersion(name, id, text, references...)
		v.Type, v.Number = "PROTOBUF", 1
		s.put(subject{name: name, config: subjects.Config{}, versions: []subjects.Entry{{Version: v}}})
	}
	reference := subjects.Reference{Name: "a.proto", Subject: "a", Version: 1}
	for field, conflicts := range map[string]int{"A a = 1;": 0, "A a = 2;": 1} {
		complete, dangling := newSnapshot(), newSnapshot()
		put(complete, "a", 1, imported)
		put(complete, "b", 2, `syntax = "proto3"; import "a.proto"; message B { .A a = 1; }`, reference)
		put(dangling, "b", 2, `syntax = "proto3"; import "a.proto"; message B { `+field+` }`, reference)
		for _, p := range []*Plan{newPlan(dangling, complete), newPlan(complete, dangling)} {
			if len(p.Conflicts) != conflicts {
				t.Errorf("with the field %q, the conflicts are %q", field, p.Conflicts)
			}
		}
	}
}
