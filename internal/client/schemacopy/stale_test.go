package schemacopy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

func TestARepeatedCopyNamesWhatTheSourceHasRemoved(t *testing.T) {
	shared := avroVersion("shared", 1, `"int"`)
	registry := func(responses map[string]any, versions ...subjects.Version) *subjects.Client {
		return fixedRegistry(t, responses, append(versions, shared)...)
	}
	destination := registry(map[string]any{
		"/subjects": []string{"local", "purged", "shared"}, "/chronik/retired-ids": []int{},
		"/config":        map[string]string{},
		"/config/shared": map[string]string{"compatibilityLevel": "NONE"}, "/mode/shared": map[string]string{"mode": "READONLY"},
		"/config/local": map[string]string{"compatibilityLevel": "NONE"},
	}, avroVersion("purged", 2, `"long"`), avroVersion("local", 100_001, `"string"`))
	plan, err := Prepare(t.Context(), registry(map[string]any{"/subjects": []string{"shared"}}), destination)
	if err != nil {
		t.Fatal(err)
	}
	warnings := strings.Join(plan.Warnings, "\n")
	for _, want := range []string{
		`lacks: version 1 of "purged"; keep those that applications have registered in the destination`,
		`lacks: compatibility of subject "shared", the mode of subject "shared";`,
	} {
		if !strings.Contains(warnings, want) {
			t.Errorf("the warnings %q lack %q", warnings, want)
		}
	}
}

func TestACopyNamesTheWritableSubjectsOfAFrozenSource(t *testing.T) {
	for global, warns := range map[string]bool{subjects.ReadOnly: true, subjects.ReadWrite: false} {
		plan, _ := planned(t, fixedRegistry(t, map[string]any{
			"/subjects": []string{"a", "b"}, "/mode": map[string]string{"mode": global}, "/mode/b": map[string]string{"mode": "READWRITE"},
		}, avroVersion("a", 1, `"int"`), avroVersion("b", 2, `"long"`)))
		if strings.Contains(strings.Join(plan.Warnings, "\n"), `its subjects "b" have separate modes`) != warns {
			t.Errorf("in the mode %s, the warnings are %q", global, plan.Warnings)
		}
	}
}

func TestATrimmedTopicSuppliesNoProtobufSchemaWithoutItsImports(t *testing.T) {
	for trimmed, imports := range []int{1, 0} {
		log := schemalog.New()
		log.Trimmed = int64(trimmed)
		log.Apply(schemalog.Record{
			Offset: 1, Key: []byte(`{"keytype":"SCHEMA","subject":"a-key","version":1}`),
			Value: []byte(`{"id":2,"schemaType":"PROTOBUF","schema":"import \"b.proto\"; message A {}",` +
				`"references":[{"name":"b.proto","subject":"b.proto","version":1}]}`),
		})
		destination := fixedRegistry(t, map[string]any{
			"/subjects": []string{}, "/chronik/retired-ids": []int{}, "POST /chronik/retired-ids": map[string]bool{"retired": false},
		})
		plan, err := PrepareFromLog(t.Context(), log, func(*schemalog.Schema) string { return "" }, destination)
		if err != nil {
			t.Fatal(err)
		}
		if len(plan.Imports) != imports {
			t.Errorf("with %d removed records, the plan imports %v, and omits %v", trimmed, plan.Imports, plan.Omitted)
		}
	}
}

func TestARecreatedSourceHasNotDeletedWhatItLacks(t *testing.T) {
	from, to := newSnapshot(), newSnapshot()
	from.fromTopic = true
	for _, s := range []*snapshot{from, to} {
		putVersion(s, "money", 1, 1)
		putVersion(s, "trip", 1, 2, subjects.Reference{Name: "m", Subject: "money", Version: 1})
		putVersion(s, "journey", 1, 3, subjects.Reference{Name: "t", Subject: "trip", Version: 1})
		putVersion(s, "same", 1, 5)
	}
	putVersion(to, "earlier", 1, 4)
	newer := from.versions[key{"money", 1}]
	newer.Text = `"long"`
	from.replace(newer)
	plan := newPlan(from, to)
	plan.warnOfStaleVersions()
	if strings.Contains(fmt.Sprint(plan.Warnings), "soft-delete") || plan.Unchanged != 1 || !strings.Contains(fmt.Sprint(plan.Omitted), "(ID 3) references a different schema") {
		t.Errorf("%d unchanged, warnings %q, omitted %q", plan.Unchanged, plan.Warnings, plan.Omitted)
	}
}

func TestARenumberedVersionIsNotStale(t *testing.T) {
	from, to := newSnapshot(), newSnapshot()
	for _, s := range []*snapshot{from, to} {
		putVersion(s, "a", 1, 1)
	}
	putVersion(to, "a", 3, 1)
	putVersion(to, "b", 1, 1)
	plan := newPlan(from, to)
	plan.warnOfStaleVersions()
	if got := fmt.Sprint(plan.Warnings); !strings.Contains(got, `the source lacks: version 1 of "b";`) {
		t.Errorf("the warnings are %s", got)
	}
}

func TestARecreatedSourceAddsNoVersionBelowTheLatest(t *testing.T) {
	for text, imports := range map[string]int{"": 2, `"long"`: 1} {
		from, to := newSnapshot(), newSnapshot()
		from.fromTopic = true
		putVersion(from, "a", 1, 1)
		putVersion(to, "a", 1, 1)
		putVersion(to, "orders", 2, 2)
		putVersion(from, "orders", 1, 3)
		putVersion(from, "fresh", 1, 4)
		if newer := from.versions[key{"a", 1}]; text != "" {
			newer.Text = text
			from.replace(newer)
		}
		plan := newPlan(from, to)
		if len(plan.Imports) != imports || strings.Contains(fmt.Sprint(plan.Omitted), `"orders" would precede`) != (text != "") {
			t.Errorf("with the text %q for ID 1, the plan imports %v, and omits %q", text, plan.Imports, plan.Omitted)
		}
	}
}
