package protobuf

import (
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Go's serializer prints all fields of a message before its nested messages, but writes the indexes of the original file, in
// which map entries and nested messages can have any order. Files with different indexes thus yield the same request, and no
// stored text can be right for all of them. Java's client moves the fields of a file in the same way before it registers it.
//
// Unless another version reveals the order, the registry stores a guarded text. Each index that the writer may use for such a
// nested message selects a placeholder there, and so never another message of the file. Top-level messages are not affected.
const guardPrefix = placeholderPrefix + "OrUnknownMessage"

// HidesOrder reports whether the writer may have moved map fields before nested messages. Only a stored schema can then have
// the order that its indexes follow.
func (w *Writer) HidesOrder() bool {
	return (w.form == goText || w.form == javaText) && w.countsEntries && w.schema.Ambiguous()
}

// MarkAsFile returns a text that the registry cannot mistake for the output of Go's serializer or Java's client. A file
// that was downloaded from the registry can start with a comment about other writers than the code that is generated from it.
func MarkAsFile(text string) string {
	if rest, found := strings.CutPrefix(text, skipsEntriesComment); found && NeedsNormalizingWriters(rest) {
		text = rest
	}
	if form := formOf(text); form != goText && form != javaText {
		return text
	}
	return text + "\n// The declarations are in their original order.\n"
}

// SameIndexes reports whether two schemas have the same messages, and each client gives them the same indexes in both.
func (s *Schema) SameIndexes(other *Schema) bool {
	return maps.Equal(s.numbering(true), other.numbering(true)) && maps.Equal(s.numbering(false), other.numbering(false))
}

// AmbiguousRecordType returns a message with ambiguous indexes that no field of the file uses, and that is therefore likely
// to be the type of records. It returns "" if there is none.
func (w *Writer) AmbiguousRecordType() protoreflect.FullName {
	return w.schema.likelyRecordType(AmbiguousIndexes)
}

// likelyRecordType returns a selected message that has fields, and that no field of the file uses, or "".
func (s *Schema) likelyRecordType(selects func(message) bool) protoreflect.FullName {
	file, used := s.file, map[string]bool{}
	eachPart(file.FileDescriptorProto(), func(f *descriptorpb.FieldDescriptorProto) { used[f.GetTypeName()] = true })
	for _, m := range file.RecordTypes() {
		if !used["."+string(m.FullName())] && m.Fields().Len() > 0 && selects(m) {
			return m.FullName()
		}
	}
	return ""
}

// addGuards moves the nested messages of a message with maps beyond all indexes that they can have. A single one gets the
// highest of these instead, since no other message can be mistaken for it.
func addGuards(m *descriptorpb.DescriptorProto) {
	implicit, declared := splitImplicit(m)
	if len(implicit) == 0 || len(declared) == 0 {
		return
	}
	guards := make([]*descriptorpb.DescriptorProto, len(m.NestedType))
	if len(declared) == 1 && !slices.ContainsFunc(implicit, isGroup) {
		guards = guards[:len(implicit)]
	}
	taken := nestedNames(m)
	for i := range guards {
		guards[i] = newPlaceholder(guardPrefix, i, taken)
	}
	m.NestedType = slices.Concat(guards, declared, implicit)
}

// Guarded reports whether the text was made for a writer that hides its order.
func (s *Schema) Guarded() bool { return hasGuards(s.file.Messages()) }

// hasGuards reports whether addGuards has changed any message, at any depth.
func hasGuards(messages protoreflect.MessageDescriptors) bool {
	for i := range messages.Len() {
		if m := messages.Get(i); strings.HasPrefix(string(m.Name()), guardPrefix) || hasGuards(m.Messages()) {
			return true
		}
	}
	return false
}
