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
