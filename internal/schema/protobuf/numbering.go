package protobuf

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/bufbuild/protocompile/parser"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// A map field declares a nested entry message, and clients disagree on whether it has an index. Serializers count it, as
// descriptors do, except Java's when it normalizes. Java's deserializer counts only the messages that the text declares. A text
// is therefore ambiguous if a map field precedes a nested message.
//
// Declaring the entry would satisfy Java, but Go's deserializer rejects such a text. So the registry declares an empty
// placeholder at the entry's index, and prints the map field after the nested messages. All clients agree on that text.
const (
	placeholderPrefix = "MapEntryPlaceholder"
	// skipsEntriesComment starts the stored text of a schema whose writers give map entries no index.
	skipsEntriesComment = "// Map entries have no index.\n"
)

func isEntry(m *descriptorpb.DescriptorProto) bool { return m.GetOptions().GetMapEntry() }

func isPlaceholder(m *descriptorpb.DescriptorProto) bool {
	return strings.HasPrefix(m.GetName(), placeholderPrefix) && len(m.GetField())+len(m.GetNestedType()) == 0
}

// isRecordType reports whether a message is neither a map entry nor a placeholder.
func isRecordType(m message) bool {
	placeholder := strings.HasPrefix(string(m.Name()), placeholderPrefix) && m.Fields().Len()+m.Messages().Len() == 0
	return !placeholder && !m.IsMapEntry()
}

// numbering has the index of each record type among its siblings.
type numbering map[protoreflect.FullName]int

func (s *Schema) numbering(countMapEntries bool) numbering {
	n := numbering{}
	n.add(s.file.Messages(), countMapEntries)
	return n
}

func (n numbering) add(messages protoreflect.MessageDescriptors, countMapEntries bool) {
	index := 0
	for i := range messages.Len() {
		m := messages.Get(i)
		if isRecordType(m) {
			n[m.FullName()] = index
			n.add(m.Messages(), countMapEntries)
		}
		if countMapEntries || !m.IsMapEntry() {
			index++
		}
	}
}

// Ambiguous reports whether clients disagree on the index of a message in Text.
func (s *Schema) Ambiguous() bool { return !maps.Equal(s.numbering(true), s.numbering(false)) }

// moveEntriesLast gives the other nested messages the indexes that they have if entries do not count.
func moveEntriesLast(m *descriptorpb.DescriptorProto) {
	entries, declared := splitEntries(m.NestedType)
	m.NestedType = slices.Concat(declared, entries)
}

func splitEntries(nested []*descriptorpb.DescriptorProto) (entries, declared []*descriptorpb.DescriptorProto) {
	for _, m := range nested {
		if isEntry(m) {
			entries = append(entries, m)
		} else {
			declared = append(declared, m)
		}
	}
	return entries, declared
}

// addPlaceholders moves the entries last, and keeps the indexes of the other nested messages.
func addPlaceholders(m *descriptorpb.DescriptorProto) {
	taken, lastDeclared := map[string]bool{}, 0
	for i, nested := range m.NestedType {
		taken[nested.GetName()] = true
		if !isEntry(nested) {
			lastDeclared = i
		}
	}
	for i := range lastDeclared {
		if entry := m.NestedType[i]; isEntry(entry) {
			name := placeholderPrefix + strconv.Itoa(i)
			for taken[name] {
				name += "_"
			}
			m.NestedType[i] = &descriptorpb.DescriptorProto{Name: &name}
			m.NestedType = append(m.NestedType, entry)
		}
	}
}

// inheritOrder restores the places of the map entries in messages that have them first, from the same messages of an earlier version.
func inheritOrder(messages, earlier []*descriptorpb.DescriptorProto) {
	indexes := indexesByName(earlier)
	for _, m := range messages {
		i, existed := indexes[m.GetName()]
		if !existed {
			continue
		}
		before := earlier[i].GetNestedType()
		inheritOrder(m.NestedType, before)
		earlierEntries, _ := splitEntries(before)
		if !slices.ContainsFunc(before[:len(earlierEntries)], func(m *descriptorpb.DescriptorProto) bool { return !isPlaceholder(m) && !isEntry(m) }) {
			continue // no map has followed a nested message
		}
		entries, declared := splitEntries(m.NestedType)
		wanted := indexesByName(before)
		m.NestedType = nil
		for _, nested := range declared {
			for len(entries) > 0 && len(m.NestedType) < wanted[nested.GetName()] {
				m.NestedType, entries = append(m.NestedType, entries[0]), entries[1:]
			}
			m.NestedType = append(m.NestedType, nested)
		}
		m.NestedType = append(m.NestedType, entries...)
	}
}

func indexesByName(messages []*descriptorpb.DescriptorProto) map[string]int {
	indexes := map[string]int{}
	for i, m := range messages {
		indexes[m.GetName()] = i
	}
	return indexes
}

// rearranged returns the canonical text of a copy of the descriptor, after a change to the nested messages of each message.
func (s *Schema) rearranged(file *descriptorpb.FileDescriptorProto, change func(*descriptorpb.DescriptorProto), skipsEntries bool) (string, error) {
	eachPart(file, change)
	linked, err := newCompiler(s.read, s.lenient).link(parser.ResultWithoutAST(file))
	if err != nil {
		return "", err
	}
	return format(&File{Result: linked, skipsEntries: skipsEntries}, false)
}
