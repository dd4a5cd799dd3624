package protobuf

import (
	"runtime"
	"sync"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

func TestSchemasShareOnlyImportsWithEqualDependencies(t *testing.T) {
	parse := func(field, leaf string) (*Schema, protoreflect.MessageDescriptor) {
		s, err := Parse(`syntax = "proto3"; import "middle.proto"; message Top { Middle `+field+` = 1; }`, []input.Dependency{
			{Name: "leaf.proto", Text: `syntax = "proto3"; message Leaf { ` + leaf + ` value = 1; }`},
			{Name: "middle.proto", Text: `syntax = "proto3"; import "leaf.proto"; message Middle { Leaf leaf = 1; }`},
		})
		if err != nil {
			t.Fatal(err)
		}
		return s, s.File().Messages().Get(0).Fields().Get(0).Message()
	}
	first, middle := parse("a", "string")
	runtime.GC()
	if _, again := parse("b", "string"); again != middle {
		t.Error("an equal import was compiled again")
	}
	_, other := parse("a", "int32")
	if kind := other.Fields().Get(0).Message().Fields().Get(0).Kind(); kind != protoreflect.Int32Kind {
		t.Errorf("the indirect import has a field of type %v", kind)
	}
	runtime.KeepAlive(first)
}

func TestSharedImportsAreSafeForConcurrentUse(t *testing.T) {
	imports := []input.Dependency{{Name: "options.proto", Text: `syntax = "proto2"; import "google/protobuf/descriptor.proto";
		message Rule { optional int32 max = 1; map<string, string> labels = 2; }
		extend google.protobuf.FieldOptions { optional Rule rule = 50000; }`}}
	const text = `syntax = "proto3"; import "options.proto"; message M { Rule r = 1 [(rule) = {max: 3}]; map<string, Rule> m = 2; message N {} }`
	first, err := Parse(text, imports)
	if err != nil {
		t.Fatal(err)
	}
	var parsers sync.WaitGroup
	for range 8 {
		parsers.Go(func() {
			s, err := Parse(text, imports)
			if err != nil || s.Normalized() != first.Normalized() || s.Serialized() != first.Serialized() || !s.SameDeclarations(first) {
				t.Errorf("the schema differs; error %v", err)
			}
		})
	}
	parsers.Wait()
}
