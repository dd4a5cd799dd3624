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
		known := standard.Messages().ByName(protoreflect.Name(m.GetName()))
		if known != nil && slices.ContainsFunc(m.GetField(), func(f *descriptorpb.FieldDescriptorProto) bool { return redefines(f, known) }) {
			c.redefinition = fmt.Errorf("the reference %s changes the fields of %s, but Go and Python would use the standard type; "+
				"move it to another file and package", standard.Path(), known.FullName())
		}
	}
}

// redefines tolerates further fields, which a later release of Protobuf may have added.
func redefines(f *descriptorpb.FieldDescriptorProto, standard protoreflect.MessageDescriptor) bool {
	known := standard.Fields().ByNumber(protoreflect.FieldNumber(f.GetNumber()))
	if known == nil {
		return standard.Fields().ByName(protoreflect.Name(f.GetName())) != nil
	}
	isScalar := known.Message() == nil && known.Enum() == nil
	return string(known.Name()) != f.GetName() || isScalar && (f.Type == nil || protoreflect.Kind(f.GetType()) != known.Kind())
}

// Redefinition returns an error if clients disagree about a type, because a reference changes a file in google/protobuf.
func (s *Schema) Redefinition() error { return s.redefinition }
