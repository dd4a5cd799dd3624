package schemacopy

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

func TestIDsThatTheSourceDeniesCauseAWarning(t *testing.T) {
	listed := avroVersion("a", 100_002, `"int"`)
	for _, id := range []int{1, 100_001, 100_003, 200_001} { // as around the IDs that copies have reserved
		plan, _ := planned(t, fixedRegistry(t, map[string]any{
			"/subjects": []string{"a"}, fmt.Sprint("/schemas/ids/", id): subjects.Error{Status: http.StatusForbidden},
			"/schemas/ids/100002?fetchMaxId=true": map[string]any{"schema": listed.Text, "maxId": 200_001},
		}, listed))
		if want := fmt.Sprintf("denies access to some IDs, such as %d,", id); len(plan.Warnings) != 1 || !strings.Contains(plan.Warnings[0], want) {
			t.Errorf("ID %d: warnings %q", id, plan.Warnings)
		}
	}
}

func TestIDsThatTheSourceDoesNotListCauseAWarning(t *testing.T) {
	karapace, unlisted := map[string]any{"master_available": true}, avroVersion("", 0, `"long"`)
	for name, c := range map[string]struct {
		id       int // of the only listed version
		path     string
		response any
		warning  string
	}{
		"unused ID":         {id: 2},
		"earlier ID":        {2, "/schemas/ids/1", unlisted, "without listing a version, such as 1;"},
		"later ID":          {1, "/schemas/ids/2", unlisted, "without listing a version, such as 2;"},
		"failure":           {1, "/schemas/ids/2", subjects.Error{Status: http.StatusTooManyRequests}, "cannot check"},
		"Karapace's denial": {2, "/master_available", karapace, "such as 1; Karapace hides"},
		"all of Karapace":   {1, "/master_available", karapace, ""},
	} {
		plan, imports := planned(t, fixedRegistry(t, map[string]any{"/subjects": []string{"a"}, c.path: c.response}, avroVersion("a", c.id, `"int"`)))
		warnings := strings.Join(plan.Warnings, "\n")
		if imports != "a" || !strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "" {
			t.Errorf("%s: imports %q, warnings %q", name, imports, warnings)
		}
	}
}
