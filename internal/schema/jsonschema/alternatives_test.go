package jsonschema

import (
	"fmt"
	"strings"
	"testing"
)

func numbered(n int, format string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = fmt.Sprintf(format, i)
	}
	return strings.Join(items, ",")
}

func TestShiftedAlternativesAreMatchedInLinearTime(t *testing.T) {
	const n = 1000
	for _, shift := range []int{1, n / 2, n - 1} {
		tries := 0
		size := match(n, n, func(i, j int) bool { return (i+shift)%n == j }, func() bool { tries++; return true })
		if size != n || tries > 2*n {
			t.Errorf("shift %d: %d pairs in %d tries", shift, size, tries)
		}
	}
}

func TestIndexingEndsAtItsLimit(t *testing.T) {
	var definitions strings.Builder
	for i := range 60 { // 2^60 paths lead to the last one
		fmt.Fprintf(&definitions, `"%d":{"allOf":[{"$ref":"#/$defs/%d"},{"$ref":"#/$defs/%[2]d"}]},`, i, i+1)
	}
	s, err := Parse(`{"$defs":{`+definitions.String()+`"60":{"const":0}},"anyOf":[{"const":1},{"$ref":"#/$defs/0"}]}`, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Validate([]byte("1")); err != nil {
		t.Error(err)
	}
}

func TestManyAlternativesStayWithinTheLimit(t *testing.T) {
	tree := func(leaf string) string {
		return strings.Repeat(`{"args":[`, 30) + leaf + strings.Repeat(`],"op":1}`, 30)
	}
	const args = `"args":{"items":{"$ref":"#"}}`
	numbers := "[" + numbered(250, "%d") + "]"
	trees := map[string]string{tree(`{"op":7}`): "", tree(`{"op":8}`): "oneOf", tree(`{}`): "oneOf"}
	untagged := `{"oneOf":[` + numbered(8, `{"properties":{`+args+`,"op":{"not":{"not":{"const":%d}}}}}`) + `]}`
	large := `{"args":[],"op":1}`
	for _, width := range []int{1100, 2, 2, 2} {
		large = `{"args":[` + strings.Repeat(large+",", width-1) + large + `],"op":1}`
	}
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
		"constants behind references": {
			`{"$defs":{` + numbered(300, `"%d":{"const":%[1]d}`) + `},"items":{"oneOf":[` + numbered(300, `{"$ref":"#/$defs/%d"}`) + `]}}`,
			map[string]string{numbers: "", `[300]`: "oneOf"},
		},
		"tagged objects": {
			`{"items":{"anyOf":[` + numbered(300, `{"properties":{"api":{"const":1},"op":{"enum":[%d]}}}`) + `,{"required":["other"]}]}}`,
			map[string]string{
				"[" + numbered(250, `{"op":%d}`) + "]": "", `[{},1,{"op":300,"other":1}]`: "",
				`[{"op":300}]`: "anyOf", `[{"op":[]}]`: "anyOf", `[{"op":1,"api":2}]`: "anyOf",
			},
		},
		"nested tag": {
			`{"items":{"oneOf":[` + numbered(300, `{"properties":{"meta":{"properties":{"op":{"const":%d}}}}}`) + `]}}`,
			map[string]string{
				"[" + numbered(250, `{"meta":{"op":%d}}`) + "]": "", `[{"meta":{"op":300}}]`: "oneOf", `[{"meta":1}]`: "oneOf", `[{"op":1}]`: "oneOf",
			},
		},
		"nested tag beside a version": {
			`{"items":{"oneOf":[` + numbered(300, `{"properties":{"v":{"const":1},"meta":{"properties":{"op":{"const":%d}}}}}`) +
				`,{"properties":{"v":{"const":2}}}]}}`,
			map[string]string{
				"[" + numbered(250, `{"v":1,"meta":{"op":%d}}`) + "]": "", "[" + numbered(250, `{"v":2,"n":%d}`) + "]": "",
				`[{"v":1,"meta":{"op":300}}]`: "oneOf", `[{"meta":{"op":1}}]`: "oneOf", `[{"v":3,"meta":{"op":1}}]`: "oneOf",
			},
		},
		"nested tag beside a shared definition": {
			`{"$defs":{"row":{"properties":{` + numbered(600, `"%d":{}`) + `}}},"items":{"oneOf":[` +
				numbered(300, `{"properties":{"row":{"$ref":"#/$defs/row"},"meta":{"properties":{"op":{"const":%d}}}}}`) + `]}}`,
			map[string]string{"[" + numbered(250, `{"meta":{"op":%d}}`) + "]": "", `[{"meta":{"op":300}}]`: "oneOf"},
		},
		"tag after an array": {
			`{"oneOf":[` + numbered(10, `{"properties":{"data":{"items":{"minimum":0}},"op":{"const":%d}}}`) + `]}`,
			map[string]string{`{"data":[` + strings.Repeat("0,", 50) + `0],"op":1}`: "", `{"data":[-1],"op":1}`: "oneOf"},
		},
		"no tag":                     {untagged, trees},
		"no tag in a large document": {untagged, map[string]string{large: ""}},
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

func TestNumbersAtTheirBoundAreCheapAndExact(t *testing.T) {
	const event = `{"properties":{"data":{"items":{"minimum":0.0}},"meta":{"properties":{"kind":{"const":%d}}}}}`
	for _, c := range []struct {
		schema, document string
		valid            bool
	}{
		{`{"oneOf":[` + numbered(10, event) + `]}`, `{"data":[` + strings.Repeat("0,", 99) + `0],"meta":{"kind":1}}`, true},
		{`{"maximum":9007199254740992}`, "9007199254740993", false},
		{`{"minimum":1.00000000000000001}`, "1", false},
		{`{"maximum":0}`, "1e-330", false},
	} {
		s, err := Parse(c.schema, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Validate([]byte(c.document)); (err == nil) != c.valid {
			t.Errorf("%.40s: got %v", c.schema, err)
		}
	}
}
