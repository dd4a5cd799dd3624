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
