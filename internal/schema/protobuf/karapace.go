package protobuf

import (
	"bytes"

	"google.golang.org/protobuf/types/descriptorpb"
)

// IsDescriptor reports whether the writer has sent a descriptor, as Python's serializer does.
func (w *Writer) IsDescriptor() bool { return w.form == descriptorForm }

// ReducedTo reports whether a stored schema is what Karapace keeps of the writer's descriptor. It has the same fields and
// message indexes, but no services and few options, so its map entries are ordinary messages.
func (w *Writer) ReducedTo(stored *Schema) bool {
	file, theirs := w.schema.descriptor(), stored.descriptor()
	dropCustomOptions(file)
	file.Service, file.Extension = nil, nil
	eachPart(file, func(m *descriptorpb.DescriptorProto) { m.Options, m.Extension = nil, nil })
	eachPart(file, func(f *descriptorpb.FieldDescriptorProto) { f.Options, f.JsonName = nil, nil })
	eachPart(file, func(e *descriptorpb.EnumDescriptorProto) { e.Options, e.ReservedRange, e.ReservedName = nil, nil, nil })
	eachPart(theirs, func(f *descriptorpb.FieldDescriptorProto) { f.JsonName = nil })
	indexes := stored.numbering(true)
	for name, index := range w.indexes {
		if indexes[name] != index {
			return false
		}
	}
	return bytes.Equal(declarations(file), declarations(theirs))
}
