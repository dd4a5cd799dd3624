package state

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

func TestANullThatRelease040HasStoredStartsNoCompatibilityGroup(t *testing.T) {
	var records []coordinator.Record
	for _, r := range [][2]string{
		{"config/0/", `{"compatibilityLevel":"BACKWARD_TRANSITIVE","compatibilityGroup":"g"}`},
		{"schema/1/", `{"guid":"00000000-0000-0000-0000-000000000001","schemaType":"AVRO","schema":"\"int\""}`},
		{"schema/2/", `{"guid":"00000000-0000-0000-0000-000000000002","schemaType":"AVRO","schema":"\"string\"","metadata":{"properties":{"g":""}}}`},
		{"counter/0/", `{"lastId":2}`},
		{"version/1/a", `{"id":1,"ts":5}`},
		{"version/2/a", `{"id":2,"ts":5}`},
	} {
		records = append(records, coordinator.Record{Key: []byte(r[0]), Value: []byte(r[1])})
	}
	s := loaded(t, coordinator.Committed, records).newest
	for name, c := range map[string]struct {
		content    Content
		compatible bool
	}{
		"missing":       {Content{Text: `"long"`, Metadata: &Metadata{}}, false},
		"inherited":     {Content{Text: `"bytes"`}, false},
		"reads both":    {Content{Text: `["int","string"]`}, true},
		"another group": {Content{Text: `"boolean"`, Metadata: &Metadata{Properties: map[string]string{"g": "2"}}}, true},
	} {
		messages, err := s.Check(t.Context(), &Submission{Subject: "a", Content: c.content}, s.Versions("a", Live))
		if err != nil || (len(messages) == 0) != c.compatible {
			t.Errorf("%s: conflicts %q, error %v; want compatible=%t", name, messages, err, c.compatible)
		}
	}
	withNull := &Submission{Subject: "a", Content: s.Schema(2).Content, NullProperties: []string{"g"}}
	v, err := s.Lookup(t.Context(), withNull, Live)
	if err != nil || v.ID != 2 {
		t.Errorf("a lookup with the null returns %+v, %v", v, err)
	}
}
