package protobuf

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

func TestAReferenceThatChangesAStandardFileIsFound(t *testing.T) {
	const (
		path = "google/protobuf/timestamp.proto"
		text = proto3 + `import "` + path + `"; message M { google.protobuf.Timestamp at = 1; }`
	)
	for fields, changes := range map[string]bool{
		"int64 seconds = 1; int32 nanos = 2;":                  false,
		"int64 seconds = 1; int32 nanos = 2; int32 picos = 3;": false,
		"sint64 seconds = 1; int32 nanos = 2;":                 true,
		"int64 millis = 1;":                                    true,
		"int64 seconds = 3;":                                   true,
	} {
		dependencies := []input.Dependency{{Name: path, Text: proto3 + "package google.protobuf; message Timestamp { " + fields + " }"}}
		s, err := Parse(text, dependencies)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Compile("m", text, Imports(dependencies)); (err != nil) != changes || (s.Redefinition() != nil) != changes {
			t.Errorf("%s: Compile returns %v, and Redefinition %v", fields, err, s.Redefinition())
		}
	}
}
