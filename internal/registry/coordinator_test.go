package registry

import (
	"strings"
	"testing"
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
