package mirror

import (
	"strings"
	"testing"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestSelection(t *testing.T) {
	s, err := NewSelection(&clusterv1.Mirror{
		Topics: []string{"a|ab", "_.*", `x.*?`, `\Qq.`}, ExcludeTopics: []string{"x-.*"}, Groups: []string{".*"}, ExcludeGroups: []string{"test"},
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{
		"a": true, "ab": true, "abc": false, "ba": false, "xyz": true, "x-1": false, "q.": true, "_schemas": true, "__mine": true,
		"__consumer_offsets": false, "__transaction_state": false, "__share_group_state": false, "__schema_registry": false,
		"__amazon_msk_canary": false, "_redpanda.audit_log": false, "__remote_log_metadata": false,
	} {
		if got := s.Topic(name); got != want {
			t.Errorf("topic %s: %t", name, got)
		}
	}
	for name, want := range map[string]bool{"": true, "test": false, "test2": true, "\xff": true, "two\nlines": true} {
		if got := s.Group(name); got != want {
			t.Errorf("group %q: %t", name, got)
		}
	}
	if _, err := NewSelection(&clusterv1.Mirror{Groups: []string{"*"}}); err == nil || !strings.Contains(err.Error(), "use .*") {
		t.Errorf("a glob: %v", err)
	}
}
