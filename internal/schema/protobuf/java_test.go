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
