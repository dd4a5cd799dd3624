package jsonschema

import (
	"fmt"
	"strings"
	"testing"
)

func TestManyAlternativesStayWithinTheLimit(t *testing.T) {
	numbered := func(n int, format string) string {
		items := make([]string, n)
		for i := range items {
			items[i] = fmt.Sprintf(format, i)
		}
		return strings.Join(items, ",")
	}
	tree := func(leaf string) string {
		return strings.Repeat(`{"args":[`, 30) + leaf + strings.Repeat(`],"op":1}`, 30)
	}
	const args = `"args":{"items":{"$ref":"#"}}`
	numbers := "[" + numbered(250, "%d") + "]"
	trees := map[string]string{tree(`{"op":7}`): "", tree(`{"op":8}`): "oneOf", tree(`{}`): "oneOf"}
	for name, c := range map[string]struct {
		schema     string
		violations map[string]string // by document
	}{
		"constants": {
			`{"items":{"oneOf":[` + numbered(300, `{"const":%d}`) + `,{"enum":[298,[]]},{"type":"number","minimum":299}]}}`,
			map[string]string{numbers: "", `[1.0,300,[]]`: "", `[-1]`: "oneOf", `[298]`: "oneOf", `[299]`: "oneOf"},
		},
		"enums": {
			`{"items":{"anyOf":[` + numbered(300, `{"enum":[%d],"maximum":250}`) + `]}}`, map[string]string{numbers: "", `[251]`: "anyOf"},
		},
		"tag after the children": {`{"oneOf":[` + numbered(8, `{"properties":{`+args+`,"op":{"const":%d}}}`) + `]}`, trees},
		"inherited children": {
			`{"definitions":{"base":{"properties":{` + args + `}}},"oneOf":[` +
				numbered(8, `{"allOf":[{"$ref":"#/definitions/base"},{"properties":{"op":{"const":%d}}}]}`) + `]}`, trees,
		},
		"one target in two dynamic scopes": {
			`{"$schema":"https://json-schema.org/draft/2020-12/schema",
			"$defs":{"list":{"$id":"list","items":{"$dynamicRef":"#item"},"$defs":{"item":{"$dynamicAnchor":"item"}}}},
			"allOf":[{"$ref":"list"},{"$id":"small","$ref":"list","$defs":{"item":{"$dynamicAnchor":"item","maximum":200}}}]}`,
			map[string]string{`[1]`: "", numbers: "maximum"},
		},
	} {
		s, err := Parse(c.schema, nil)
		if err != nil {
			t.Fatal(name, err)
		}
		for document, want := range c.violations {
			if err := s.Validate([]byte(document)); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s, %.40s: got %v, want %q", name, document, err, want)
			}
		}
	}
}
