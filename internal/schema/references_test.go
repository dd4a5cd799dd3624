package schema

import "testing"

// TestTargetsOfJSONReferences has schemas whose $ref must lead to a schema of strings.
func TestTargetsOfJSONReferences(t *testing.T) {
	const right, wrong = `{"type":"string"}`, `{"type":"integer"}`
	const definitions = `"definitions":{"d":` + right + `}`
	for _, c := range []struct {
		text          string
		namesAndTexts []string
		irregular     bool // release 0.4.0 cannot parse it
	}{
		{`{"$ref":"../c"}`, []string{"c", wrong, "../c", right}, false},
		{`{"$ref":"./c"}`, []string{"c", wrong, "./c", right}, false},
		{`{"$ref":"./c"}`, []string{"../c", wrong, "c", right}, false},
		{`{"$ref":"c"}`, []string{"b", `{"$id":"c","type":"integer"}`, "c", right}, false},
		{`{"$ref":"../b"}`, []string{"c", wrong, "../c", right, "../b", `{"$ref":"c"}`}, false},
		{`{"$ref":"x/b"}`, []string{"c", wrong, "x/c", right, "x/b", `{"$ref":"c"}`}, false},
		{`{"$ref":"b"}`, []string{"c", wrong, "x/c", right, "b", `{"$id":"x/b","$ref":"c"}`}, false},
		{`{"$ref":"c","definitions":{"d":{"$id":"c","type":"string"}}}`, []string{"c", wrong}, false},
		{`{"$ref":"c#/definitions/d"}`, []string{"../c", `{` + definitions + `}`, "c", wrong}, false},
		{`{"$ref":"c#/definitions/d"}`, []string{"../c", wrong, "c", `{` + definitions + `}`}, true},
		{`{"$ref":"c#/definitions/d"}`, []string{"c#/definitions/d", `{` + definitions + `}`}, true},
		{`{"$ref":"c#/definitions/d"}`, []string{"c#/definitions/d", right}, true},
		{`{"$ref":"./c"}`, []string{"c", right, "./c", `{"$ref":"./c"}`}, false},
		{`{"$ref":"b"}`, []string{"../c", `{"$ref":"b"}`, "c", right, "b", `{"$ref":"c"}`}, true},
		{`{"$ref":"c#/"}`, []string{"c", right}, true},
		{`{"$ref":"#/definitions/d/",` + definitions + `}`, nil, true},
		{`{"$ref":"#/definitions/a+b","definitions":{"a b":` + right + `}}`, nil, true},
		{`{"allOf":[{"$id":"/a","allOf":[{"$ref":"#/definitions/d"}]}],` + definitions + `}`, nil, true},
		{`{"$ref":"urn:d","components":[{"$id":"urn:d","type":"string"}]}`, nil, true},
		{`{` + modern + `,"$ref":"#d","$defs":{"d":{"$id":"#d","type":"string"}}}`, nil, true},
	} {
		var dependencies []Dependency
		for i := 0; i < len(c.namesAndTexts); i += 2 {
			dependencies = append(dependencies, Dependency{Name: c.namesAndTexts[i], Text: c.namesAndTexts[i+1]})
		}
		s, err := Parse(JSON, c.text, dependencies)
		if err != nil {
			t.Errorf("%v: %v", c, err)
			continue
		}
		errString, errInteger := s.Validate(Frame{}, []byte(`"a"`)), s.Validate(Frame{}, []byte("1"))
		if errString != nil || errInteger == nil || s.Irregular() != c.irregular {
			t.Errorf("%v: irregular is %t; a string: %v; an integer: %v", c, s.Irregular(), errString, errInteger)
		}
	}
	for _, text := range []string{ // Confluent rejects these too
		`{"items":{"$ref":"#/definitions/none/"},` + definitions + `}`,
		`{` + modern + `,"items":{"$id":"/a","$ref":"#/definitions/d"},` + definitions + `}`,
	} {
		if _, err := Parse(JSON, text, nil); err == nil {
			t.Errorf("%s was accepted", text)
		}
	}
}
