package verify

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
)

func TestSchemasThatWereNotComparedAreADifference(t *testing.T) {
	for name, c := range map[string]struct {
		schemas     *mirrors.Schemas
		differences int
	}{
		"offline registry": {&mirrors.Schemas{State: "copying"}, 1},
		"failure":          {&mirrors.Schemas{State: "copying", Reason: "denied"}, 1},
		"lag":              {&mirrors.Schemas{State: "copying", Topic: "_schemas", LagMillis: new(int64(60_000))}, 0},
		"excluded":         {&mirrors.Schemas{State: "off", Reason: "excluded"}, 0},
		"earlier release":  {nil, 0},
	} {
		v := &verifier{report: &Report{}}
		v.schemas(c.schemas)
		if got := v.report.Differences; len(got) != c.differences {
			t.Errorf("%s: the differences are %v, want %d", name, got, c.differences)
		}
	}
}
