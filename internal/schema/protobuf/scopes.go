package protobuf

import (
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// qualifyShadowedTypes resolves a type name whose first part is also an inner type or package that lacks the rest. protoc fails
// there, but Confluent continues in the outer scopes, and Go's serializer prints such names.
func qualifyShadowedTypes(file *descriptorpb.FileDescriptorProto, imports linker.Files) {
	local, uses := map[protoreflect.FullName]bool{}, map[*string]protoreflect.FullName{}
	_ = walk.DescriptorProtos(file, func(name protoreflect.FullName, part proto.Message) error {
		var used []*string
		switch part := part.(type) {
		case *descriptorpb.DescriptorProto, *descriptorpb.EnumDescriptorProto:
			local[name] = true
		case *descriptorpb.FieldDescriptorProto:
			used = []*string{part.TypeName, part.Extendee}
		case *descriptorpb.MethodDescriptorProto:
			used = []*string{part.InputType, part.OutputType}
		}
		for _, typeName := range used {
			if typeName != nil && strings.Index(*typeName, ".") > 0 {
				uses[typeName] = name
			}
		}
		return nil // so the walk cannot fail
	})
	visible := withPublicImports(imports)
	packages := packagesOf(file, visible)
	exists := func(name protoreflect.FullName) bool {
		_, err := visible.AsResolver().FindDescriptorByName(name)
		return local[name] || err == nil
	}
	for typeName, scope := range uses {
		first, _, _ := strings.Cut(*typeName, ".")
		for shadowed := false; scope != ""; {
			scope = scope.Parent()
			if name := scope.Append(protoreflect.Name(*typeName)); exists(name) {
				if shadowed {
					*typeName = "." + string(name)
				}
				break
			}
			start := scope.Append(protoreflect.Name(first))
			shadowed = shadowed || packages[start] || exists(start)
		}
	}
}

// withPublicImports returns the files whose types a file with the given imports can use.
func withPublicImports(imports linker.Files) linker.Files {
	visible, seen := slices.Clone(imports), map[string]bool{}
	for i := 0; i < len(visible); i++ {
		list := visible[i].Imports()
		for j := range list.Len() {
			imported := list.Get(j)
			if !imported.IsPublic || seen[imported.Path()] {
				continue
			}
			seen[imported.Path()] = true
			if f := visible[i].FindImportByPath(imported.Path()); f != nil {
				visible = append(visible, f)
			}
		}
	}
	return visible
}

// packagesOf returns the packages of a file and its imports, with their parents.
func packagesOf(file *descriptorpb.FileDescriptorProto, imports linker.Files) map[protoreflect.FullName]bool {
	packages := map[protoreflect.FullName]bool{}
	add := func(name protoreflect.FullName) {
		for ; name != ""; name = name.Parent() {
			packages[name] = true
		}
	}
	add(protoreflect.FullName(file.GetPackage()))
	for _, f := range imports {
		add(f.Package())
	}
	return packages
}
