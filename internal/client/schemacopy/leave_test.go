package schemacopy

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

func TestACopyToConfluentKeepsTheMeaningOfProtobufSchemas(t *testing.T) {
	const (
		header = `syntax = "proto3"; message M { `
		nested = `message MapEntryPlaceholder0 { } message A { int32 a = 1; } `
		used   = header + nested + `map<string, string> m = 1; A a = 2; }`
	)
	for _, c := range []struct{ ours, sent, warning string }{
		{
			header + nested + `map<string, string> m = 1; }`,
			header + `repeated .M.MEntry m = 1; ` + nested + `message MEntry { string key = 1; string value = 2; } }`, "7 get repeated messages",
		},
		{used, used, "7 can get other indexes"},
		{used, used, "7 have placeholder messages"},
		{`edition = "2023"; message M { repeated int32 a = 1; }`, `syntax = "proto2"; message M { repeated int32 a = 1 [packed = true]; }`, "without an edition"},
		{header + `map<string, string> m = 1; }`, header + `map<string, string> m = 1; }`, "[the schema IDs 7 can be spelled differently"},
	} {
		v := subjects.Version{Subject: "a", ID: 7, Schema: subjects.Schema{Type: "PROTOBUF", Text: c.ours}}
		chronik := fixedRegistry(t, map[string]any{"/subjects": []string{"a"}, "/chronik/retired-ids": []int{}}, v)
		plan, err := Prepare(t.Context(), chronik, fixedRegistry(t, map[string]any{"/subjects": []string{}}))
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(c.ours, nested) && strings.HasPrefix(c.ours, header) && len(plan.Warnings) != 1 {
			t.Errorf("%s has the warnings %q", c.ours, plan.Warnings)
		}
		v.Text = plan.Imports[0].Text
		if strings.Join(strings.Fields(v.Text), " ") != c.sent || !strings.Contains(fmt.Sprint(plan.Warnings), c.warning) {
			t.Errorf("%s is sent as %s, with the warnings %q", c.ours, v.Text, plan.Warnings)
		}
		confluent := fixedRegistry(t, map[string]any{"/subjects": []string{"a"}}, v)
		for from, to := range map[*subjects.Client]*subjects.Client{chronik: confluent, confluent: chronik} {
			plan, err = Prepare(t.Context(), from, to)
			if err != nil || len(plan.Conflicts) > 0 || plan.Unchanged != 1 {
				t.Errorf("%s: a later copy plans %+v, %v", c.ours, plan, err)
			}
		}
	}
}

func TestConfluentGetsEmptyMetadataIfItDistinguishesTwoIDs(t *testing.T) {
	version := func(name string, number, id int, metadata string) subjects.Entry {
		v := avroVersion(name, id, `"int"`)
		v.Number, v.Metadata = number, []byte(metadata)
		return subjects.Entry{Version: v}
	}
	from, to := newSnapshot(), newSnapshot()
	from.retired = map[int]string{}
	from.put(subject{name: "twins", versions: []subjects.Entry{version("twins", 1, 1, ""), version("twins", 2, 2, "{}")}})
	for _, v := range []subjects.Entry{version("a", 1, 1, "{}"), version("b", 1, 2, ""), version("c", 1, 3, "")} {
		from.put(subject{name: v.Subject, versions: []subjects.Entry{v}})
	}
	to.put(subject{name: "existing", versions: []subjects.Entry{version("existing", 1, 3, "{}")}})
	imports := newPlan(from, to).Imports
	if len(imports) != len(from.versions) {
		t.Fatalf("imports %v", imports)
	}
	for _, v := range imports {
		if want := map[int]string{2: "{}", 3: "{}"}[v.ID]; string(v.Metadata) != want {
			t.Errorf("%v has the metadata %q, want %q", keyOf(v), v.Metadata, want)
		}
	}
}

func TestDroppedRulesDoNotStopALaterCopy(t *testing.T) {
	withRules := avroVersion("a", 1, `"int"`)
	withRules.RuleSet = []byte(`{"domainRules":[{"name":"r"}]}`)
	source := fixedRegistry(t, map[string]any{"/subjects": []string{"a"}}, withRules)
	for text, conflicts := range map[string]int{`"int"`: 0, `"long"`: 1} {
		destination := fixedRegistry(t, map[string]any{"/subjects": []string{"a"}}, avroVersion("a", 1, text))
		plan, err := Prepare(t.Context(), source, destination)
		if err != nil {
			t.Fatal(err)
		}
		if len(plan.Conflicts) != conflicts || len(plan.Omitted) != 1-conflicts {
			t.Errorf("%s: conflicts %q, omitted %v", text, plan.Conflicts, plan.Omitted)
		}
	}
}

func TestAWarningNamesASharedIDOnce(t *testing.T) {
	p, to := &Plan{from: newSnapshot()}, newSnapshot()
	for _, name := range []string{"a", "b"} {
		sent := subjects.Entry{Version: avroVersion(name, 4, `"int"`)}
		stored := sent
		sent.GUID, stored.GUID = "sent", "derived"
		p.from.versions[keyOf(sent)], to.versions[keyOf(stored)] = sent, stored
	}
	p.warnOfDerivedGUIDs(to)
	if len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0], "IDs 4;") {
		t.Errorf("got %q", p.Warnings)
	}
}

func TestAnIncompleteCopyReportsWhatTheDestinationHasDropped(t *testing.T) {
	sent, stored := avroVersion("a", 1, `"int"`), avroVersion("a", 1, `"int"`)
	sent.GUID, stored.GUID, sent.RuleSet = "sent", "derived", []byte(`{"domainRules":[{"name":"r"}]}`)
	config := subjects.Config{"defaultRuleSet": sent.RuleSet, "validateNames": true}
	source := fixedRegistry(t, map[string]any{"/subjects": []string{"a"}, "/config": config}, sent)
	destination := fixedRegistry(t, map[string]any{"/subjects": []string{"a"}, "/config": subjects.Config{}}, stored)
	plan, err := Prepare(t.Context(), source, destination)
	if err != nil {
		t.Fatal(err)
	}
	plan.ReservedID = 0
	err = plan.Apply(t.Context(), destination)
	if !errors.Is(err, ErrIncomplete) {
		t.Fatalf("got %v", err)
	}
	for _, want := range []string{
		"other GUIDs for the schema IDs 1;", "the rules of the schema IDs 1:", "the rules in defaultRuleSet", "the setting validateNames", "get these IDs",
	} {
		if got := fmt.Sprint(plan.Warnings, plan.Omitted); strings.Count(got, want) != 1 {
			t.Errorf("want %q once in %s", want, got)
		}
	}
}

func TestACopyWithoutWritesReportsDerivedGUIDs(t *testing.T) {
	sent, stored := avroVersion("a", 1, `"int"`), avroVersion("a", 1, `"int"`)
	sent.GUID, stored.GUID = "sent", "derived"
	source := fixedRegistry(t, map[string]any{"/subjects": []string{"a"}}, sent)
	destination := fixedRegistry(t, map[string]any{"/subjects": []string{"a"}}, stored)
	plan, err := Prepare(t.Context(), source, destination)
	if err != nil {
		t.Fatal(err)
	}
	plan.ReservedID = 0
	err = plan.Apply(t.Context(), destination)
	if err != nil || !plan.Empty() || !strings.Contains(fmt.Sprint(plan.Warnings), "other GUIDs for the schema IDs 1;") {
		t.Errorf("got %v with the plan %+v", err, plan)
	}
}
