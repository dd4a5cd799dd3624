package protobuf

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Confluent's registry reformats an imported text, with all fields before the nested messages. Go's deserializer counts the
// maps and groups among those fields, and so resolves the index of a nested message as another type.

// ShiftsInReprint reports whether such a print changes the index of any message.
func (s *Schema) ShiftsInReprint() bool {
	return slices.ContainsFunc(s.file.RecordTypes(), precedesImplicit)
}

// precedesImplicit reports whether a map or a group follows a declared message, or a message that encloses it.
func precedesImplicit(m message) bool {
	parent, nested := m.Parent().(message)
	if !nested {
		return false
	}
	for i := m.Index() + 1; i < parent.Messages().Len(); i++ {
		if isImplicit(parent.Messages().Get(i)) {
			return !isImplicit(m) || precedesImplicit(parent)
		}
	}
	return precedesImplicit(parent)
}

// ForReprint replaces the maps that would shift a message with repeated messages, which have the same encoding. Readers without
// generated classes then see lists, so it returns s unless a shifted message is likely to be the type of records.
func (s *Schema) ForReprint() *Schema {
	// Features can give a message another encoding than a map entry.
	hasFeatures := hasEdition(s.text) || strings.Contains(s.text, "option features")
	if hasFeatures || s.Ambiguous() || s.likelyRecordType(precedesImplicit) == "" {
		return s
	}
	file := s.descriptor()
	eachPart(file, func(m *descriptorpb.DescriptorProto) {
		implicit, declared := splitImplicit(m)
		for _, entry := range implicit {
			if len(declared) > 0 && isEntry(entry) {
				entry.Options = nil
			}
		}
	})
	if proto.Equal(file, s.file.FileDescriptorProto()) {
		return s
	}
	return s.withoutEdition(file)
}

// HasPlaceholders reports whether the text declares messages that the file of its writers lacks.
func (s *Schema) HasPlaceholders() bool {
	return strings.Contains(s.text, "message "+placeholderPrefix)
}
