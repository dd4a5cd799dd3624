package protobuf

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// checkStandard records a reference that gives a field of a file in google/protobuf another encoding. Java uses such a reference,
// whereas Go and Python use the standard file.
func (c *compiler) checkStandard(standard protoreflect.FileDescriptor) {
	if standard == descriptorpb.File_google_protobuf_descriptor_proto { // it is large, and usually declares only options
		return
	}
	source, err := c.read(standard.Path())
	if err != nil {
		return
	}
	parsed, err := newCompiler(c.read, true).parse(standard.Path(), source)
	if err != nil {
		return
	}
	for _, m := range parsed.FileDescriptorProto().GetMessageType() {
		if known := standard.Messages().ByName(protoreflect.Name(m.GetName())); redefinesMessage(m, known) {
			c.redefinition = fmt.Errorf("the reference %s changes the fields of %s, but Go and Python would use the standard type; "+
				"move it to another file and package", standard.Path(), known.FullName())
		}
	}
}

// redefinesMessage includes the nested messages, such as map entries. standard may be nil.
func redefinesMessage(m *descriptorpb.DescriptorProto, standard protoreflect.MessageDescriptor) bool {
	if standard == nil {
		return false
	}
	for _, nested := range m.GetNestedType() {
		if redefinesMessage(nested, standard.Messages().ByName(protoreflect.Name(nested.GetName()))) {
			return true
		}
	}
	return slices.ContainsFunc(m.GetField(), func(f *descriptorpb.FieldDescriptorProto) bool { return redefines(f, standard) })
}

// redefines tolerates further fields, which a later release of Protobuf may have added, and other names.
func redefines(f *descriptorpb.FieldDescriptorProto, standard protoreflect.MessageDescriptor) bool {
	known := standard.Fields().ByNumber(protoreflect.FieldNumber(f.GetNumber()))
	if named := standard.Fields().ByName(protoreflect.Name(f.GetName())); known == nil || named != nil && named != known {
		return named != nil
	}
	isRepeated := f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REPEATED
	if isRepeated != (known.Cardinality() == protoreflect.Repeated) {
		return true
	}
	simpleName := protoreflect.FullName(f.GetTypeName()).Name()
	switch {
	case known.Enum() != nil:
		return simpleName != known.Enum().Name()
	case known.Message() != nil:
		return simpleName != known.Message().Name()
	}
	return f.Type == nil || protoreflect.Kind(f.GetType()) != known.Kind()
}

// Redefinition returns an error if clients disagree about a type, because a reference changes a file in google/protobuf.
func (s *Schema) Redefinition() error { return s.redefinition }
