package protobuf

import (
	"bytes"

	"google.golang.org/protobuf/types/descriptorpb"
)

// MayBeReduced is false only if ReducedTo finds nothing that Fit would not. It spares parsing the stored schemas.
func (w *Writer) MayBeReduced() bool {
	reserves := false
	eachPart(w.schema.file.FileDescriptorProto(), func(e *descriptorpb.EnumDescriptorProto) {
		reserves = reserves || len(e.ReservedRange)+len(e.ReservedName) > 0
	})
	return w.form == descriptorForm || reserves && !w.HidesOrder()
}

// ReducedTo reports whether a stored schema is what Karapace keeps of the writer's. It has the same fields and message indexes,
// but its enums reserve nothing. Of a descriptor, Karapace also drops the services and most options, so that map entries
// become ordinary messages.
func (w *Writer) ReducedTo(stored *Schema) bool {
	indexes := stored.numbering(true)
	for name, index := range w.indexes {
		if indexes[name] != index {
			return false
		}
	}
	file, theirs := w.schema.descriptor(), stored.descriptor()
	eachPart(file, func(e *descriptorpb.EnumDescriptorProto) { e.ReservedRange, e.ReservedName = nil, nil })
	if w.form == descriptorForm {
		dropCustomOptions(file)
		file.Service, file.Extension = nil, nil
		eachPart(file, func(m *descriptorpb.DescriptorProto) { m.Options, m.Extension = nil, nil })
		eachPart(file, func(e *descriptorpb.EnumDescriptorProto) { e.Options = nil })
		eachPart(file, func(f *descriptorpb.FieldDescriptorProto) { f.Options, f.JsonName = nil, nil })
		eachPart(theirs, func(f *descriptorpb.FieldDescriptorProto) { f.JsonName = nil })
	}
	return bytes.Equal(declarations(file), declarations(theirs))
}
