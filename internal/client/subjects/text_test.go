package subjects

import (
	"slices"
	"testing"
)

func TestADifferenceShowsAnotherType(t *testing.T) {
	const text = `{"type":"string"}`
	lines := Difference(Schema{Type: "AVRO", Text: text}, Schema{Type: "JSON", Text: text})
	if want := []Line{{Removed, "-schemaType: AVRO"}, {Added, "+schemaType: JSON"}}; !slices.Equal(lines, want) {
		t.Errorf("got %q, want %q", lines, want)
	}
}
