package protobuf

import (
	"regexp"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/parser"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Java's parser derives another name for the entry message of a map<> field than protoc does. A valid file can have another
// member with that name, and Java then cannot load it.

var mapFieldName = regexp.MustCompile(`map<[^>\n]*> (\w+) = `)

// javaEntryName capitalizes only a name that has an underscore, as Java's parser does.
func javaEntryName(name string) string {
	if strings.Contains(name, "_") {
		name = defaultJSONName("_" + strings.ToLower(name))
	}
	return name + "Entry"
}

// MayHaveEntryConflict is false only if TextWithoutEntryConflicts changes nothing in a canonical text. It spares parsing that text.
func MayHaveEntryConflict(text string) bool {
	if !strings.Contains(text, "map<") || !strings.Contains(text, "Entry ") {
		return false
	}
	words := map[string]bool{}
	for word := range strings.FieldsSeq(text) {
		if strings.HasSuffix(word, "Entry") {
			words[word] = true
		}
	}
	return slices.ContainsFunc(mapFieldName.FindAllStringSubmatch(text, -1), func(match []string) bool { return words[javaEntryName(match[1])] })
}

func hasEntryConflict(m *descriptorpb.DescriptorProto) bool {
	names, entries := map[string]bool{}, map[string]bool{}
	for _, f := range slices.Concat(m.Field, m.Extension) {
		names[f.GetName()] = true
	}
	for _, e := range m.EnumType {
		names[e.GetName()] = true
	}
	for _, nested := range m.NestedType {
		if isEntry(nested) {
			entries[nested.GetName()] = true
		} else {
			names[nested.GetName()] = true
		}
	}
	return slices.ContainsFunc(m.Field, func(f *descriptorpb.FieldDescriptorProto) bool {
		return entries[entryName(f)] && names[javaEntryName(f.GetName())]
	})
}

// TextWithoutEntryConflicts returns Text, unless Java's name for a map entry is in use. It then declares all entries, as Java's
// serializer does. They follow the other messages, which therefore keep their indexes. Go's deserializer rejects such a text.
func (s *Schema) TextWithoutEntryConflicts() string {
	file, conflicts := s.descriptor(), false
	eachPart(file, func(m *descriptorpb.DescriptorProto) { conflicts = conflicts || hasEntryConflict(m) })
	if !conflicts {
		return s.text
	}
	var all []*descriptorpb.DescriptorProto
	eachPart(file, func(m *descriptorpb.DescriptorProto) {
		entries := slices.DeleteFunc(slices.Clone(m.NestedType), func(nested *descriptorpb.DescriptorProto) bool { return !isEntry(nested) })
		m.NestedType = append(slices.DeleteFunc(m.NestedType, isEntry), entries...)
		all = append(all, entries...)
	})
	for _, entry := range all {
		entry.Options = nil
	}
	linked, err := newCompiler(s.read, s.lenient).link(parser.ResultWithoutAST(file))
	if err != nil {
		return s.text
	}
	for _, entry := range all { // the printer turns an entry with the interpreted option into a map<> field
		entry.Options = &descriptorpb.MessageOptions{UninterpretedOption: []*descriptorpb.UninterpretedOption{{
			Name:            []*descriptorpb.UninterpretedOption_NamePart{{NamePart: new("map_entry"), IsExtension: new(false)}},
			IdentifierValue: new("true"),
		}}}
	}
	text, err := format(&File{Result: linked, skipsEntries: s.file.skipsEntries}, false)
	if err != nil {
		return s.text
	}
	return text
}
