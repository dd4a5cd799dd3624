package rig

import (
	"slices"
	"strings"
	"testing"
)

func TestFilter(t *testing.T) {
	names := []string{"produce-16k", "produce-1m", "fetch"}
	for part, want := range map[string][]string{"": names, "produce": names[:2], "1m": names[1:2], "16 KiB": nil} {
		var f Filter
		if err := f.Set(part); err != nil {
			t.Fatal(err)
		}
		got := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !f.Selects(name) })
		if !slices.Equal(got, want) {
			t.Errorf("%q selects %q, want %q", part, got, want)
		}
		switch err := f.Err(); {
		case (err != nil) != (want == nil):
			t.Errorf("%q selects %q, with the error %v", part, got, err)
		case err != nil && !strings.Contains(err.Error(), `"produce-1m"`):
			t.Errorf("%q: the error does not tell the names: %v", part, err)
		}
	}
}
