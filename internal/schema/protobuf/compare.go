package protobuf

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

type (
	message = protoreflect.MessageDescriptor
	field   = protoreflect.FieldDescriptor
)

// Compare records why s cannot read the data of writer, with the verdicts of Confluent. Messages correspond by name and fields
// by number. Enums, services and options never conflict.
func (s *Schema) Compare(writer *Schema, in *input.Comparison) {
	c := comparer{Comparison: in}
	if s.file.Package() != writer.file.Package() {
		c.Conflict("PACKAGE_CHANGED", "has another package than {writer}", fmt.Sprintf("expected: %s, found: %s", writer.file.Package(), s.file.Package()))
	}
	c.messages(s.comparedWith(writer).Messages(), writer.comparedWith(s).Messages())
}

// comparedWith returns the file to compare with another schema. Confluent stores an edition as proto2, in which only a feature shows
// that a field is required. Beside an edition, that feature applies.
func (s *Schema) comparedWith(other *Schema) *File {
	if hasEdition(other.text) && !hasEdition(s.text) && strings.Contains(s.text, "LEGACY_REQUIRED") {
		if file, err := Compile(fileName, s.text, s.read); err == nil {
			return file
		}
	}
	return s.file
}

type comparer struct {
	*input.Comparison
	memo input.Memo[message]
}

func (c *comparer) messages(readers, writers protoreflect.MessageDescriptors) bool {
	byName := map[protoreflect.Name]message{}
	for i := range readers.Len() {
		byName[readers.Get(i).Name()] = readers.Get(i)
	}
	ok := c.Spend(readers.Len() + writers.Len())
	for i := range writers.Len() {
		if writer := writers.Get(i); isRecordType(writer) {
			ok = c.At(string(writer.Name()), func() bool {
				if reader := byName[writer.Name()]; reader != nil {
					return c.message(reader, writer)
				}
				return c.Conflict("MESSAGE_REMOVED", "lacks a message of {writer}", string(writer.FullName()))
			}) && ok
		}
	}
	return ok
}

func (c *comparer) message(reader, writer message) bool {
	return reader == writer || c.Spend(1+reader.Fields().Len()+writer.Fields().Len()) && c.memo.Check(c.Comparison, reader, writer, func() bool {
		ok := c.fields(reader, writer)
		return c.messages(reader.Messages(), writer.Messages()) && ok
	})
}

func byNumber(m message) map[protoreflect.FieldNumber]field {
	fields := map[protoreflect.FieldNumber]field{}
	for i := range m.Fields().Len() {
		fields[m.Fields().Get(i).Number()] = m.Fields().Get(i)
	}
	return fields
}

// oneofName returns the name of the declared oneof that contains a field, or "".
func oneofName(f field) protoreflect.Name {
	if f == nil || f.ContainingOneof() == nil || f.ContainingOneof().IsSynthetic() {
		return ""
	}
	return f.ContainingOneof().Name()
}

func (c *comparer) fields(reader, writer message) bool {
	readers, writers := byNumber(reader), byNumber(writer)
	ok, oneofs := true, map[protoreflect.Name]bool{}
	for i := range reader.Oneofs().Len() {
		if oneof := reader.Oneofs().Get(i); !oneof.IsSynthetic() {
			oneofs[oneof.Name()] = true
			ok = c.At(string(oneof.Name()), func() bool { return c.oneof(oneof, writers) }) && ok
		}
	}
	for i := range writer.Fields().Len() {
		w := writer.Fields().Get(i)
		r := readers[w.Number()]
		ok = c.At(fmt.Sprint(w.Number()), func() bool {
			switch {
			case r != nil && oneofName(r) == oneofName(w):
				return c.field(r, w)
			case oneofs[oneofName(w)]:
				return c.Conflict("ONEOF_FIELD_REMOVED", "lacks a field that the same oneof has in {writer}", string(w.FullName()))
			case r == nil && w.Cardinality() == protoreflect.Required:
				return c.Conflict("REQUIRED_FIELD_REMOVED", "lacks a required field of {writer}", string(w.FullName()))
			}
			return true
		}) && ok
	}
	for i := range reader.Fields().Len() {
		r := reader.Fields().Get(i)
		if w := writers[r.Number()]; r.Cardinality() == protoreflect.Required && (w == nil || oneofName(w) != "") {
			ok = c.At(fmt.Sprint(r.Number()), func() bool {
				return c.Conflict("REQUIRED_FIELD_ADDED", "requires a field that {writer} lacks", string(r.FullName()))
			})
		}
	}
	return ok
}

// oneof rejects a oneof that joins fields which the writer may set together.
func (c *comparer) oneof(reader protoreflect.OneofDescriptor, writers map[protoreflect.FieldNumber]field) bool {
	plain, alternatives := 0, 0
	for i := range reader.Fields().Len() {
		if w := writers[reader.Fields().Get(i).Number()]; oneofName(w) != "" {
			alternatives++
		} else if w != nil {
			plain++
		}
	}
	switch {
	case plain > 1:
		return c.Conflict("MULTIPLE_FIELDS_MOVED_TO_ONEOF", "moves several fields of {writer} into a oneof", "")
	case plain == 1 && alternatives > 0:
		return c.Conflict("FIELD_MOVED_TO_EXISTING_ONEOF", "moves a field of {writer} into an existing oneof", "")
	}
	return true
}

func (c *comparer) field(reader, writer field) bool {
	conflict := func(kind, what string) bool {
		return c.Conflict(kind, "has a field whose "+what+" is incompatible with {writer}", string(reader.FullName()))
	}
	switch {
	case spellsOut(reader, writer) || spellsOut(writer, reader):
		return c.message(reader.Message(), writer.Message())
	case reader.IsMap() != writer.IsMap() || (reader.Message() == nil) != (writer.Message() == nil):
		return conflict("FIELD_KIND_CHANGED", "kind (scalar, map or message)")
	case reader.IsMap():
		ok := c.field(reader.MapKey(), writer.MapKey())
		return c.field(reader.MapValue(), writer.MapValue()) && ok
	case reader.Message() != nil:
		return c.messageType(reader.Message(), writer.Message()) || conflict("FIELD_NAMED_TYPE_CHANGED", "message type")
	case encoding(reader.Kind()) != encoding(writer.Kind()):
		return conflict("FIELD_SCALAR_KIND_CHANGED", "scalar type")
	case encoding(reader.Kind()) != protoreflect.BytesKind && hasLabel(reader) && hasLabel(writer) && reader.Cardinality() != writer.Cardinality():
		return conflict("FIELD_NUMERIC_LABEL_CHANGED", "label")
	}
	return true
}

// spellsOut reports whether a list has the encoding and the entry's name of a map. Confluent rejects that change, but Karapace
// stores the maps of a descriptor as such lists, and their producers must be able to register the real schema.
func spellsOut(list, mapField field) bool {
	if !mapField.IsMap() || !list.IsList() || list.Message() == nil || list.Message().FullName() != mapField.Message().FullName() {
		return false
	}
	fields := list.Message().Fields()
	isSingular := func(number protoreflect.FieldNumber) bool {
		f := fields.ByNumber(number)
		return f != nil && f.Cardinality() == protoreflect.Optional && oneofName(f) == ""
	}
	return fields.Len() == 2 && isSingular(1) && isSingular(2)
}

// messageType compares the types of a field. They must have the same name within their packages.
func (c *comparer) messageType(reader, writer message) bool {
	local := func(m message) string {
		return strings.TrimPrefix(string(m.FullName()), string(m.ParentFile().Package())+".")
	}
	if local(reader) != local(writer) {
		return false
	}
	declaredInBoth := reader.ParentFile().Path() == fileName && writer.ParentFile().Path() == fileName // and compared there
	return declaredInBoth || c.At(local(reader), func() bool { return c.message(reader, writer) })
}

// encoding returns one representative of the scalar kinds that can read each other's values.
func encoding(kind protoreflect.Kind) protoreflect.Kind {
	switch kind {
	case protoreflect.Int32Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind, protoreflect.EnumKind:
		return protoreflect.Int64Kind
	case protoreflect.Sint32Kind:
		return protoreflect.Sint64Kind
	case protoreflect.Sfixed32Kind:
		return protoreflect.Fixed32Kind
	case protoreflect.Sfixed64Kind:
		return protoreflect.Fixed64Kind
	case protoreflect.StringKind:
		return protoreflect.BytesKind
	}
	return kind
}

func hasLabel(f field) bool {
	return f.Cardinality() != protoreflect.Optional || f.HasOptionalKeyword()
}
