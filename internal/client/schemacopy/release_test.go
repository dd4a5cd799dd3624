package schemacopy

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

func TestRelease040GetsNoSchemaThatItWouldChange(t *testing.T) {
	old := fixedRegistry(t, map[string]any{
		"/subjects": []string{}, "/chronik/retired-ids": []int{},
		"POST /chronik/retired-ids": subjects.Error{Status: http.StatusMethodNotAllowed},
	})
	for _, c := range []struct {
		body      string
		fromTopic bool
		want      error
	}{
		{"", false, nil},
		{"", true, errOldDestination},
		{"map<string, N> m = 1; message N {}", false, errOldDestination},
	} {
		v := avroVersion("a", 1, `syntax = "proto3"; message M {`+c.body+"}")
		v.Type, v.Number = "PROTOBUF", 1
		from := newSnapshot()
		from.fromTopic = c.fromTopic
		from.put(subject{name: "a", versions: []subjects.Entry{{Version: v}}})
		_, err := prepare(t.Context(), from, func(int) bool { return false }, old)
		if !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestLevelsThatRelease040MayInheritStayInherited(t *testing.T) {
	global, normalized := subjects.Config{"compatibilityLevel": "BACKWARD"}, subjects.Config{"compatibilityLevel": "BACKWARD", "normalize": true}
	old := fixedRegistry(t, map[string]any{
		"/subjects": []string{"a", "b"}, "/chronik/retired-ids": []int{}, "/config": global, "/config/a": normalized, "/config/b": normalized,
	}, avroVersion("a", 1, `"int"`), avroVersion("b", 2, `"long"`))
	const own = "?defaultToGlobal=false&ownLevel=true"
	current := fixedRegistry(t, map[string]any{
		"/subjects": []string{"a"}, "/chronik/retired-ids": []int{}, "/config": global, "/config/a": normalized,
		"/config" + own: subjects.Config{}, "/config/a" + own: subjects.Config{"normalize": true},
	}, avroVersion("a", 1, `"int"`))
	plan, err := Prepare(t.Context(), old, current)
	if err != nil {
		t.Fatal(err)
	}
	warnings := strings.Join(plan.Warnings, "")
	if !strings.Contains(warnings, `{"compatibility": null}`) {
		t.Errorf("the remedy must remove only the level: %q", warnings)
	}
	if len(plan.Settings) != 1 || plan.Settings[0].Subject != "b" || !strings.Contains(warnings, "subjects b, because") {
		t.Errorf("settings %v, warnings %q", plan.Settings, plan.Warnings)
	}
}

func TestAnIDWithOtherMessageIndexesIsReported(t *testing.T) {
	const (
		nested       = "  message A {\n    int64 a = 1;\n  }\n}\n"
		ambiguous    = "syntax = \"proto3\";\nmessage M {\n  map<string, string> m = 1;\n" + nested
		printed      = "syntax = \"proto3\";\n\nmessage M {\n  map<string, string> m = 1;\n\n" + nested
		placeholders = `syntax = "proto3"; message M { message MapEntryPlaceholder0 {} message A { int64 a = 1; } map<string, string> m = 1; }`
		declared     = `syntax = "proto3"; message M { repeated MEntry m = 1;
			message MEntry { option map_entry = true; string key = 1; string value = 2; } message A { int64 a = 1; } }`
	)
	registry := func(text string, responses map[string]any) *subjects.Client {
		v := avroVersion("a", 1, text)
		v.Type, responses["/subjects"] = "PROTOBUF", []string{"a"}
		return fixedRegistry(t, responses, v)
	}
	for name, c := range map[string]struct {
		source, destination string
		warns, conflicts    bool
	}{
		"copied":                     {source: declared, destination: placeholders},
		"copied with map fields":     {source: printed, destination: ambiguous},
		"copied by release 0.4.0":    {source: declared, destination: ambiguous, warns: true},
		"registered in another form": {source: printed, destination: placeholders, conflicts: true},
	} {
		plan, err := Prepare(t.Context(), registry(c.source, map[string]any{}), registry(c.destination, map[string]any{"/chronik/retired-ids": []int{}}))
		if err != nil {
			t.Fatal(err)
		}
		warns := strings.Contains(strings.Join(plan.Warnings, "\n"), "IDs [1] have other indexes")
		if warns != c.warns || len(plan.Conflicts) > 0 != c.conflicts {
			t.Errorf("%s: warnings %q, conflicts %q", name, plan.Warnings, plan.Conflicts)
		}
	}
}
