package mirror

import (
	"fmt"
	"strings"
	"testing"
)

func TestCheckPattern(t *testing.T) {
	for pattern, want := range map[string]string{
		"":                   "<nil>",
		`orders|billing\..*`: "<nil>",
		`v\d*-[a-z]*(-dlq)*`: "<nil>",
		"a{0,}[,]":           "<nil>",
		"test-*":             "use 'test-.*'",
		"g*|app_*_v1":        "use 'g.*|app_.*_v1'",
		"a,b":                "separate alternatives",
		"\xff":               "UTF-8",
	} {
		if got := fmt.Sprint(checkPattern(pattern)); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", pattern, got, want)
		}
	}
}
