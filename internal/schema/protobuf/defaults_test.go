package protobuf

import (
	"strings"
	"testing"
)

func TestTheTextKeepsADefaultInProto3(t *testing.T) {
	for _, declaration := range []string{
		`int32 a = 1 [default = -5]`, `uint64 a = 1 [default = 18446744073709551615]`, `bool a = 1 [default = true]`,
		`string a = 1 [default = "E\"R"]`, `string a = 1 [default = ""]`, `bytes a = 1 [default = "\377a"]`, `.E a = 1 [default = B]`,
		`double a = 1 [default = 1e30]`, `float a = 1 [default = -inf]`, `double a = 1 [default = -0.0]`, `optional int32 a = 1 [default = 5]`,
	} {
		s := mustParse(t, proto3+"enum E { Z = 0; B = 1; } message M { "+declaration+"; }")
		for _, text := range []string{s.Text(), s.Normalized(), s.withoutEdition(s.descriptor()).Text()} {
			if !strings.Contains(text, declaration+";") {
				t.Errorf("%s becomes %s", declaration, text)
			}
		}
	}
}

func TestADefaultGetsTheSpellingOfItsType(t *testing.T) {
	for sent, want := range map[string]string{
		`int32 a = 1 [default = "-5"]`:   `int32 a = 1 [default = -5]`,
		`float a = 1 [default = "1.50"]`: `float a = 1 [default = 1.5]`,
		`bool a = 1 [default = "true"]`:  `bool a = 1 [default = true]`,
		`E a = 1 [default = "B"]`:        `.E a = 1 [default = B]`,
		`string a = 1 [default = abc]`:   `string a = 1 [default = "abc"]`,
		`string a = 1 [default = "5"]`:   `string a = 1 [default = "5"]`,
		`float a = 1 [default = -1.5f]`:  `float a = 1 [default = -1.5]`,
		`double a = 1 [default = 10f]`:   `double a = 1 [default = 10]`,
	} {
		for _, start := range []string{proto2 + "message M { optional ", proto3 + "message M { "} {
			if got := mustParse(t, start+sent+"; } enum E { Z = 0; B = 1; }").Text(); !strings.Contains(got, want) {
				t.Errorf("%s becomes %s, want %s", sent, got, want)
			}
		}
	}
	if s, err := Parse(proto2+`message M { optional string a = 1 [default = 10f]; }`, nil); err == nil {
		t.Errorf("a string has lost its last letter: %s", s.Text())
	}
}
