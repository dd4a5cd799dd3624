package schemacopy

import (
	"net/http"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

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
