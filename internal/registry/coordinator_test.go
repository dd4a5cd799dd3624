package registry

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/registry/state"
)

func TestTheSizeIsComparedWithBothLimits(t *testing.T) {
	for _, c := range []struct {
		maxBytes, memory int64
		want             []string
	}{
		{1000, -1, nil},
		{1000, 400, nil},
		{1000, 399, []string{"memory.limit=399"}},
		{105, 0, []string{"registry.max.bytes=105"}},
		{105, 200, []string{"registry.max.bytes=105", "memory.limit=200"}},
	} {
		s := &Schemas{settings: SchemaOptions{MaxBytes: c.maxBytes, MemoryLimit: c.memory}}
		got := s.sizeWarnings(100)
		if len(got) != len(c.want) {
			t.Fatalf("%+v: got %v", c, got)
		}
		for i, p := range got {
			if !p.Warning || !strings.Contains(p.Message, c.want[i]) {
				t.Errorf("%+v: got %v", c, p)
			}
		}
	}
}

func TestSubjectsInTheModeImportAreReported(t *testing.T) {
	current := state.Empty("")
	for _, c := range []struct {
		subject string
		mode    state.Mode
		want    int
	}{{state.Global, state.Import, 0}, {"a", state.ReadOnly, 0}, {"a", state.Import, 1}, {"a", state.ReadWrite, 0}} {
		records, err := current.SetMode(c.subject, c.mode, true)
		if err == nil {
			current, err = current.Apply(records...)
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := importWarnings(current, func(*state.State, string) error { return state.ErrNotFound }); len(got) > 0 {
			t.Errorf("%+v: the warnings of a mirrored subject are %v", c, got)
		}
		if got := importWarnings(current, func(*state.State, string) error { return nil }); len(got) != c.want {
			t.Errorf("%+v: the warnings are %v", c, got)
		}
	}
}
