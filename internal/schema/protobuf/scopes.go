package protobuf

import (
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// qualifyShadowedTypes resolves a field's type whose first part is also a nested type that lacks the rest. protoc fails there, but
// Confluent continues in the outer scopes, and Go's serializer prints such names.
func qualifyShadowedTypes(file *descriptorpb.FileDescriptorProto, imports linker.Files) {
	local, fields := map[protoreflect.FullName]bool{}, map[*descriptorpb.FieldDescriptorProto]protoreflect.FullName{}
	_ = walk.DescriptorProtos(file, func(name protoreflect.FullName, part proto.Message) error {
		switch part := part.(type) {
		case *descriptorpb.DescriptorProto, *descriptorpb.EnumDescriptorProto:
			local[name] = true
		case *descriptorpb.FieldDescriptorProto:
			if strings.Index(part.GetTypeName(), ".") > 0 {
				fields[part] = name
			}
		}
		return nil // so the walk cannot fail
	})
	exists := func(name protoreflect.FullName) bool {
		_, err := imports.AsResolver().FindDescriptorByName(name)
		return local[name] || err == nil
	}
	for f, scope := range fields {
		first, _, _ := strings.Cut(f.GetTypeName(), ".")
		for shadowed := false; scope != ""; {
			scope = scope.Parent()
			name := scope.Append(protoreflect.Name(f.GetTypeName()))
			if local[name] || shadowed && exists(name) {
				if shadowed {
					f.TypeName = new("." + string(name))
				}
				break
			}
			shadowed = shadowed || local[scope.Append(protoreflect.Name(first))]
		}
	}
}
