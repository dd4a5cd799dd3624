package schemacopy

import (
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

func TestASkippedSettingComesWithARemedyThatCanSetIt(t *testing.T) {
	s := newSnapshot()
	s.put(subject{name: "a/b", config: subjects.Config{
		levelSetting: "FULL", "defaultMetadata": map[string]any{"properties": map[string]any{"owner": "x"}},
	}})
	s.keepRemovals("a/b", subject{})
	want := []string{
		`not repeating the copy of compatibility=FULL for subject "a/b"; if you need it, set it with 'schema config'`,
		`not repeating the copy of defaultMetadata={"properties":{"owner":"x"}} for subject "a/b"; if you need it, set it with PUT /config/a%2Fb`,
	}
	if !slices.Equal(s.warnings, want) {
		t.Errorf("warnings %q", s.warnings)
	}
}

func TestAConflictingIDDoesNotMakeACopyARepetition(t *testing.T) {
	for _, hasOtherSubject := range []bool{true, false} {
		from, to := newSnapshot(), newSnapshot()
		from.fromTopic = true
		from.put(subject{name: subjects.Global, config: subjects.Config{levelSetting: "FULL"}})
		putVersion(from, "a", 1, 1)
		putVersion(to, "a", 1, 1)
		local := to.versions[key{"a", 1}]
		local.Text = `"boolean"`
		to.replace(local)
		if hasOtherSubject {
			putVersion(from, "b", 1, 2)
		}
		if err := from.keepChanges(t.Context(), nil, to); err != nil {
			t.Fatal(err)
		}
		plan := newPlan(from, to)
		setsLevel := slices.ContainsFunc(plan.Settings, func(s Setting) bool { return s.Config[levelSetting] == "FULL" })
		if len(plan.Omitted) == 0 || setsLevel != hasOtherSubject {
			t.Errorf("with another subject %v: omitted %v, settings %v", hasOtherSubject, plan.Omitted, plan.Settings)
		}
	}
}

func TestACopyRevivesNoVersionOfARestartedSubject(t *testing.T) {
	from, to := newSnapshot(), newSnapshot()
	from.fromTopic, to.retired = true, map[int]string{1: ""}
	putVersion(from, "orders", 1, 1)
	first := from.subjects["orders"].versions[0]
	second := first
	second.Number, second.ID = 2, 2
	from.put(subject{name: "orders", config: subjects.Config{}, versions: []subjects.Entry{first, second}})
	putVersion(from, "retry", 1, 2)
	putVersion(to, "retry", 1, 2)
	putVersion(to, "orders", 1, 100_001)
	destination := fixedRegistry(t, map[string]any{"/chronik/retired-ids": map[string]bool{"retired": true}})
	if err := from.keepChanges(t.Context(), destination, to); err != nil {
		t.Fatal(err)
	}
	if plan := newPlan(from, to); len(plan.Imports) > 0 || len(plan.Omitted) > 0 {
		t.Errorf("got imports %v and omissions %v, want none", plan.Imports, plan.Omitted)
	}
}
