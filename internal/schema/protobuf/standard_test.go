package protobuf

import (
	"encoding/base64"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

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
		"int64 millis = 1;":                                    false,
		"repeated int64 seconds = 1;":                          true,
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

func TestAnUnchangedStandardFileIsNoRedefinition(t *testing.T) {
	protoregistry.GlobalFiles.RangeFilesByPackage("google.protobuf", func(file protoreflect.FileDescriptor) bool {
		descriptor := base64.StdEncoding.EncodeToString(marshal(protodesc.ToFileDescriptorProto(file)))
		printed, err := Parse(descriptor, nil)
		if err != nil {
			t.Fatalf("%s: %v", file.Path(), err)
		}
		changed := strings.Replace(printed.Text(), "map<string, .google.protobuf.Value>", "map<string, string>", 1)
		for _, text := range []string{descriptor, printed.Text(), changed} {
			want := text == changed && changed != printed.Text()
			s, err := Parse(proto3+`import "`+file.Path()+`";`, []input.Dependency{{Name: file.Path(), Text: text}})
			if err != nil || (s.Redefinition() != nil) != want {
				t.Errorf("%s is not recognized in %.200s: %v", file.Path(), text, err)
			}
		}
		return true
	})
}
