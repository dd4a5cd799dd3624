package protobuf

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Confluent's JavaScript client sends and reads descriptors, as Python's does. Its Protobuf library hides map entries, so neither
// its serializer nor its deserializer gives them an index. Both count groups and placeholders.

func countedByJavaScript(m message) bool { return !m.IsMapEntry() }

// UseJavaScriptIndexes makes a writer that has sent a descriptor count messages as the JavaScript serializer does.
func (w *Writer) UseJavaScriptIndexes() {
	if w.form == descriptorForm {
		w.javaScript, w.countsEntries, w.indexes = true, false, w.schema.numberingOf(countedByJavaScript)
	}
}

// HasJavaScriptIndexes reports whether UseJavaScriptIndexes has taken effect.
func (w *Writer) HasJavaScriptIndexes() bool { return w.javaScript }

// textForJavaScript is Writer.Text for an ambiguous schema. Only groups need placeholders.
func (w *Writer) textForJavaScript() (string, error) {
	s := w.schema
	return s.rearranged(s.descriptor(), func(m *descriptorpb.DescriptorProto) {
		entries := slices.DeleteFunc(slices.Clone(m.NestedType), func(n *descriptorpb.DescriptorProto) bool { return !isEntry(n) })
		m.NestedType = append(slices.DeleteFunc(m.NestedType, isEntry), entries...)
		addPlaceholders(m)
	}, !maps.Equal(w.indexes, s.numbering(true)))
}

// FitsWithoutPlaceholders reports whether the writer has the declarations and the indexes of SerializedWithoutPlaceholders.
func (w *Writer) FitsWithoutPlaceholders(stored *Schema) bool {
	return stored.placeholdersReplaceEntries() && w.hasDeclarationsOf(stored) && maps.Equal(w.indexes, stored.numberingOf(isRecordType))
}

// ReducedToWithEntries is ReducedTo for a JavaScript writer. Karapace has given it the ID of that text, although the former map entries
// have indexes there.
func (w *Writer) ReducedToWithEntries(stored *Schema) bool {
	if !w.javaScript {
		return false
	}
	counting := *w
	counting.indexes = w.schema.numbering(true)
	return counting.ReducedTo(stored)
}

// placeholdersReplaceEntries is false if the other registry has served the placeholders of an imported text itself, because the
// schema came from Chronik. That registry has moved the maps before them, or has received repeated messages in place of the maps.
func (s *Schema) placeholdersReplaceEntries() bool {
	replace := !s.Guarded() && !s.Ambiguous()
	eachPart(s.file.FileDescriptorProto(), func(m *descriptorpb.DescriptorProto) {
		replace = replace && (slices.ContainsFunc(m.NestedType, isEntry) || !slices.ContainsFunc(m.NestedType, isPlaceholder))
	})
	return replace
}

// SerializedWithoutPlaceholders is Serialized for a JavaScript client that has read the schema from another registry. It omits the
// placeholders if they were map entries there.
func (s *Schema) SerializedWithoutPlaceholders() string {
	file := s.descriptor()
	if s.placeholdersReplaceEntries() {
		eachPart(file, func(m *descriptorpb.DescriptorProto) { m.NestedType = slices.DeleteFunc(m.NestedType, isPlaceholder) })
	}
	return s.serialize(file)
}

// ShiftedForJavaScript returns a likely record type to which a placeholder gives another index than the JavaScript serializer
// derives from the original file, or "".
func (s *Schema) ShiftedForJavaScript() protoreflect.FullName {
	if s.file.skipsEntries && !s.Ambiguous() { // its placeholders stand for groups
		return ""
	}
	return s.likelyRecordType(func(m message) bool {
		for parent, nested := m.Parent().(message); nested; parent, nested = m.Parent().(message) {
			hasMap, placeholders := false, 0
			for i := range parent.Messages().Len() {
				sibling := parent.Messages().Get(i)
				hasMap = hasMap || sibling.IsMapEntry()
				if i < m.Index() && countedByJavaScript(sibling) && !isRecordType(sibling) {
					placeholders++
				}
			}
			if hasMap && placeholders > 0 {
				return true
			}
			m = parent
		}
		return false
	})
}
