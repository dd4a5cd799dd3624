package schemas

import "testing"

func TestADocumentOfTheAPIIsNoSchema(t *testing.T) {
	for content, want := range map[string]bool{
		`{"schema":"\"int\""}`: true,
		`{"subject":"a","version":1,"schemaType":"JSON","schema":"{}"}`: true,
		`{"type":"object","schema":"a vendor's keyword"}`:               false,
		`{"schema":{}}`: false,
		`message M {}`:  false,
	} {
		if got := isAPIDocument(content); got != want {
			t.Errorf("%s: got %t", content, got)
		}
	}
}
