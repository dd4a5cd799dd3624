package schema

import (
	"slices"
	"strings"
	"testing"
)

func TestLaterTwins(t *testing.T) {
	type version struct {
		id   int
		text string
	}
	versions := []version{{1, "a"}, {2, "b"}, {1, "a"}, {3, "A"}, {4, "c"}, {5, "B"}}
	got := LaterTwins(versions, func(v version) (int, string) { return v.id, strings.ToLower(v.text) })
	if want := []version{{3, "A"}, {5, "B"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
