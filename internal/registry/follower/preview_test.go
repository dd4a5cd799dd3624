package follower

import (
	"slices"
	"strings"
	"testing"
)

func TestAPreviewOmitsOnlyTheChangesThatDoNotFit(t *testing.T) {
	const size, fitting = 128, maxPreviewBytes / 128
	changes := slices.Repeat([]string{strings.Repeat("x", size)}, fitting+3)
	if lines := previewLines(changes[:fitting]); len(lines) != fitting {
		t.Errorf("the preview has %d lines, want %d", len(lines), fitting)
	}
	lines := previewLines(changes)
	if got := string(lines[len(lines)-1]); !strings.HasPrefix(got, "3 more are not shown") {
		t.Errorf("the preview ends with %s, want the number of omitted changes", got)
	}
}
