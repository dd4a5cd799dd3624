package schemacopy

import (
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
	for _, want := range []string{`lacks: version 1 of "purged";`, `lacks: compatibility of subject "shared", the mode of subject "shared";`} {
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
