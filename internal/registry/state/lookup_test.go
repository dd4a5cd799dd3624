package state

import (
	"fmt"
	"testing"

	"github.com/chronik-stream/chronik/internal/schema"
)

func TestASearchDoesNotParseEveryVersion(t *testing.T) {
	for kind, text := range map[schema.Type]string{
		schema.Avro: `{"type":"record","name":"R","doc":"build %d","fields":[]}`,
		schema.JSON: `{"type":"string","maxLength":%d}`,
	} {
		s, _ := newSites(t)
		content := func(n int) Content { return Content{Type: kind, Text: fmt.Sprintf(text, n)} }
		miss := func() {
			_, err := s.Lookup(t.Context(), &Submission{Subject: "a", Content: content(99), Normalize: true}, Live)
			if err == nil {
				t.Error("found another schema")
			}
		}
		s.submit("a", content(0))
		one := testing.AllocsPerRun(5, miss)
		for n := range 19 {
			s.submit("a", content(n+1))
		}
		if many := testing.AllocsPerRun(5, miss); many > 5*one {
			t.Errorf("%s: %v allocations with 20 versions, and %v with one", kind, many, one)
		}
	}
}
