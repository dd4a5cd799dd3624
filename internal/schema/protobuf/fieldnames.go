package protobuf

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/types/descriptorpb"
)

// FieldNames are words that appear in every canonical text with the fields of some schema.
type FieldNames []string

// FieldNames omits groups, map entries and placeholders, whose fields a text need not name.
func (s *Schema) FieldNames() FieldNames {
	return appendFieldNames(nil, s.file.FileDescriptorProto().GetMessageType())
}

func appendFieldNames(names FieldNames, messages []*descriptorpb.DescriptorProto) FieldNames {
	for _, m := range messages {
		if m.GetOptions().GetMapEntry() || isPlaceholder(m) {
			continue
		}
		for _, f := range m.Field {
			if f.GetType() != descriptorpb.FieldDescriptorProto_TYPE_GROUP {
				names = append(names, f.GetName())
			}
		}
		names = appendFieldNames(names, m.NestedType)
	}
	return names
}

// AppearIn is false only if a canonical text lacks a field. It is far cheaper than parsing that text.
func (names FieldNames) AppearIn(text string) bool {
	words := map[string]bool{}
	for word := range strings.FieldsSeq(text) {
		words[word] = true
	}
	return !slices.ContainsFunc(names, func(name string) bool { return !words[name] })
}
