package protobuf

import (
	"strings"
	"testing"
)

func TestAPartlyValidOptionIsPrintedOnce(t *testing.T) {
	const file = `syntax = "proto3"; package p; import "google/protobuf/descriptor.proto";
		message Opt { string a = 1; repeated int32 n = 2; }
		extend google.protobuf.MessageOptions { Opt o = 50000; string valid = 50001; }
		extend google.protobuf.FieldOptions { Opt f = 50000; }`
	for _, message := range []string{
		`message A { option (o) = { a: "once", n: ["1"] }; option (valid) = "kept"; }`,
		`message A { option (o).unknown = "once"; option (o).a = "kept"; option deprecated = true; }`,
		`message A { string s = 1 [(f) = { a: "once", unknown: 1 }, json_name = "kept"]; }`,
	} {
		first, err := Parse(file+message, nil)
		if err != nil {
			t.Fatal(err)
		}
		second, err := Parse(first.Text(), nil)
		if err != nil {
			t.Fatal(err)
		}
		text := first.Text()
		if second.Text() != text || strings.Count(text, `"once"`) != 1 || strings.Count(text, `"kept"`) != 1 {
			t.Errorf("%s is printed as\n%s\nand then as\n%s", message, text, second.Text())
		}
	}
}
