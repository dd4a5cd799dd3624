package protobuf

import (
	"maps"
	"slices"
	"testing"
)

func TestBuiltinImportsNeedNoReference(t *testing.T) {
	names := slices.Collect(maps.Keys(builtinDeclarations))
	for _, name := range []string{"any", "api", "descriptor", "duration", "empty", "field_mask", "source_context", "struct", "timestamp", "type", "wrappers"} {
		names = append(names, "google/protobuf/"+name+".proto")
	}
	for _, name := range names {
		if _, err := Parse(`syntax = "proto3"; import "`+name+`"; message M {}`, nil); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
