package protobuf

import "testing"

func TestValidationAcceptsAGroupThatJavaHasPrintedAsAMessage(t *testing.T) {
	const group = "\x0b\x10\x07\x0c"
	for text, valid := range map[string]bool{
		`message M { optional MyG myg = 1; message MyG { required int32 x = 2; } }`: true,
		`message M { optional MyG myg = 1; message MyG { required int32 x = 3; } }`: false,
		`message M { optional MyG my_g = 1; message MyG {} }`:                       false,
		`message M { optional G g = 1; } message G {}`:                              false,
		`syntax = "proto3"; message M { G g = 1; message G {} }`:                    false,
	} {
		s, err := Parse(text, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Validate(nil, []byte(group)); (err == nil) != valid {
			t.Errorf("%s: got %v, want valid=%t", text, err, valid)
		}
	}
}

func TestAnEditionWithOtherFieldsIsNotParsedForJava(t *testing.T) {
	const sent = `message M { optional int32 a = 1; }`
	s, err := Parse(sent, nil)
	if err != nil {
		t.Fatal(err)
	}
	for field, want := range map[string]bool{"int32 a = 1 [(.o) = 7];": true, "int32 b = 1;": false, "": false} {
		if got := NewWriter(s, sent, false).MayBeConverted("edition = \"2023\";\nmessage M {\n  " + field + "\n}\n"); got != want {
			t.Errorf("with the field %q: got %t, want %t", field, got, want)
		}
	}
}
