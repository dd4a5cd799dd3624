package state

import (
	"fmt"
	"slices"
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

func TestTheSearchForAKeyDoesNotVisitEverySchema(t *testing.T) {
	for _, c := range []Content{
		{Type: schema.Avro, Text: `{"type":"record","name":"Key","namespace":"t%d","fields":[]}`},
		{Type: schema.JSON, Text: `{"type":"object","title":"t%d"}`},
		{Type: schema.Protobuf, Text: `syntax = "proto3"; package t%d; message Key { int64 id = 1; }`},
		{Type: schema.Protobuf, Text: `syntax = "proto3"; package db; enum E { X = 0; } message T%d { int64 id = 1; }`},
	} {
		s, _ := newSites(t)
		content := func(n int) Content { return Content{Type: c.Type, Text: fmt.Sprintf(c.Text, n)} }
		for n := range 30 {
			s.submit(fmt.Sprintf("t%d-key", n), content(n))
		}
		wanted, err := s.compile(&Submission{Subject: "further-key", Content: content(1)}, Live)
		if err != nil {
			t.Fatal(err)
		}
		visited, found := slices.Collect(s.outlines.under(outlineOf(&wanted.Content))), s.keyVersions(wanted)
		if len(visited) != 1 || len(found) != 1 || found[0].Subject != "t1-key" {
			t.Errorf("%s: visited %d schemas and found %d versions, want only the version of t1-key", c.Text, len(visited), len(found))
		}
	}
}
