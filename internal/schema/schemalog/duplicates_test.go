package schemalog

import (
	"strings"
	"testing"
)

func TestKarapacesSpellingOfAnOptionIsNoDuplicate(t *testing.T) {
	file := func(value string) string {
		return `syntax = "proto3"; message M { int32 a = 1 [(o) = ` + value + `]; }`
	}
	for _, c := range []struct {
		confluent, karapace string
		same                bool
	}{
		{`"a\\d+"`, `"a\d+"`, true},
		{`"a\\d+"`, `"a\w+"`, false},
		{`{ n: 0x10 }`, `{ n: "0x10" }`, true},
	} {
		const declared = ` import "google/protobuf/descriptor.proto"; message O { int32 n = 1; } extend google.protobuf.FieldOptions { O o = 5000; }`
		first := strings.Replace(version("a", 1, 1, file(c.confluent)+declared), `"schema":`, `"schemaType":"PROTOBUF","schema":`, 1)
		l := replay(first, version("b", 1, 1, file(c.karapace)+declared, `,"schemaType":"PROTOBUF"`))
		if same := len(l.Duplicates()) == 0; same != c.same {
			t.Errorf("%s and %s: warnings %q", c.confluent, c.karapace, l.Warnings())
		}
	}
}

func TestARepeatedReferenceNameIsNoDuplicate(t *testing.T) {
	const value = `{"id":3,"schema":"\"int\"","references":[{"name":"A","subject":"a","version":1},{"name":"A","subject":"a","version":2}]}`
	l := New()
	for _, subject := range []string{"first", "second"} {
		l.Apply(Record{Key: []byte(`{"keytype":"SCHEMA","version":1,"subject":"` + subject + `"}`), Value: []byte(value)})
	}
	if versions, duplicates := l.Versions(), l.Duplicates(); len(versions) != 2 || len(duplicates) > 0 {
		t.Errorf("the log has %d versions and %d duplicates, want 2 and 0", len(versions), len(duplicates))
	}
}
