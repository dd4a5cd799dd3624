package protobuf

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// A map field declares a nested entry message, and clients disagree on whether it has an index. Serializers count it, as
// descriptors do, except JavaScript's, and Java's when it normalizes. Java's deserializer counts only the messages that the text
// declares. A text is therefore ambiguous if a map field precedes a nested message.
//
// Declaring the entry would satisfy Java, but Go's deserializer rejects such a text. So the registry declares an empty
// placeholder at the entry's index, and prints the map field after the nested messages. All clients agree on that text.
//
// A group of proto2 also declares a nested message implicitly, and is treated like a map entry.
const (
	placeholderPrefix = "MapEntryPlaceholder"
	// skipsEntriesComment starts the stored text of a schema whose writers give map entries no index.
	skipsEntriesComment = "// Map entries have no index.\n"
)

func isEntry(m *descriptorpb.DescriptorProto) bool { return m.GetOptions().GetMapEntry() }

// isGroup reports whether an implicit message belongs to a group. Unlike an entry, it can be the type of a record.
func isGroup(implicit *descriptorpb.DescriptorProto) bool { return !isEntry(implicit) }

func isPlaceholder(m *descriptorpb.DescriptorProto) bool {
	return strings.HasPrefix(m.GetName(), placeholderPrefix) && len(m.GetField())+len(m.GetNestedType()) == 0
}

// isRecordType reports whether a message is neither a map entry nor a placeholder.
func isRecordType(m message) bool {
	placeholder := strings.HasPrefix(string(m.Name()), placeholderPrefix) && m.Fields().Len()+m.Messages().Len() == 0
	return !placeholder && !m.IsMapEntry()
}

// isImplicit reports whether a map or a group declares a message.
func isImplicit(m message) bool {
	parent, nested := m.Parent().(message)
	if !nested || m.IsMapEntry() || m.Syntax() != protoreflect.Proto2 {
		return m.IsMapEntry()
	}
	fields := parent.Fields()
	for i := range fields.Len() {
		if f := fields.Get(i); f.Kind() == protoreflect.GroupKind && f.Message() == m {
			return true
		}
	}
	return false
}

// scope is a file or a message.
type scope interface {
	Messages() protoreflect.MessageDescriptors
	Extensions() protoreflect.ExtensionDescriptors
}

// afterExtensionGroup returns a declared message that follows the group of an extension in its scope, or "".
func afterExtensionGroup(s scope) protoreflect.FullName {
	groups := map[message]bool{}
	for i := range s.Extensions().Len() {
		if f := s.Extensions().Get(i); declaresMessage(f) {
			groups[f.Message()] = true
		}
	}
	follows := false
	for i := range s.Messages().Len() {
		m := s.Messages().Get(i)
		if follows && !groups[m] && !isImplicit(m) {
			return m.FullName()
		}
		follows = follows || groups[m]
		if name := afterExtensionGroup(m); name != "" {
			return name
		}
	}
	return ""
}

// Displaced returns a message whose index Text has changed, or "". Text has each extend block after the messages of its scope,
// and with it the message of a group in that block.
func (s *Schema) Displaced() string { return string(s.displaced) }

// numbering has the index of each record type among its siblings.
type numbering map[protoreflect.FullName]int

func (s *Schema) numbering(countMapEntries bool) numbering {
	return s.numberingOf(func(m message) bool { return countMapEntries || !isImplicit(m) })
}

// numberingOf returns the numbering of a client that gives only some messages an index.
func (s *Schema) numberingOf(hasIndex func(message) bool) numbering {
	n := numbering{}
	n.add(s.file.Messages(), hasIndex)
	return n
}

func (n numbering) add(messages protoreflect.MessageDescriptors, hasIndex func(message) bool) {
	index := 0
	for i := range messages.Len() {
		m := messages.Get(i)
		if isRecordType(m) && !isImplicit(m) {
			n[m.FullName()] = index
			n.add(m.Messages(), hasIndex)
		}
		if hasIndex(m) {
			index++
		}
	}
}

// Ambiguous reports whether clients disagree on the index of a message in Text.
func (s *Schema) Ambiguous() bool { return !maps.Equal(s.numbering(true), s.numbering(false)) }

// NeedsNormalizingWriters reports whether a stored text gives a nested message the right index only for Java serializers that
// normalize. It needs no imports, and returns false for an invalid text.
func NeedsNormalizingWriters(stored string) (needs bool) {
	if SkipsEntries(stored) {
		return true
	}
	handler := reporter.NewHandler(nil)
	tree, err := parser.Parse("stored.proto", strings.NewReader(stored), handler)
	if err != nil {
		return false
	}
	file, err := parser.ResultFromAST(tree, false, handler)
	if err != nil {
		return false
	}
	eachPart(file.FileDescriptorProto(), func(m *descriptorpb.DescriptorProto) {
		_, declared := splitImplicit(m)
		needs = needs || !slices.Equal(declared, m.NestedType[:len(declared)])
	})
	return needs
}

// moveEntriesLast gives the other nested messages the indexes that they have if entries do not count.
func moveEntriesLast(m *descriptorpb.DescriptorProto) {
	implicit, declared := splitImplicit(m)
	m.NestedType = slices.Concat(declared, implicit)
}

// implicitNames returns the names of the nested messages that the maps and groups of a message declare.
func implicitNames(m *descriptorpb.DescriptorProto) map[string]bool {
	names := map[string]bool{}
	for _, nested := range m.NestedType {
		if isEntry(nested) {
			names[nested.GetName()] = true
		}
	}
	for _, f := range m.Field {
		if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP {
			names[string(protoreflect.FullName(f.GetTypeName()).Name())] = true
		}
	}
	return names
}

func splitImplicit(m *descriptorpb.DescriptorProto) (implicit, declared []*descriptorpb.DescriptorProto) {
	names := implicitNames(m)
	for _, nested := range m.NestedType {
		if names[nested.GetName()] {
			implicit = append(implicit, nested)
		} else {
			declared = append(declared, nested)
		}
	}
	return implicit, declared
}

// addPlaceholders moves the entries last, and keeps the indexes of the other nested messages. If that moves an entry or a group,
// later groups get placeholders too, because the text would give their indexes to other groups.
func addPlaceholders(m *descriptorpb.DescriptorProto) {
	implicit, taken, lastDeclared := implicitNames(m), nestedNames(m), 0
	for i, nested := range m.NestedType {
		if !implicit[nested.GetName()] {
			lastDeclared = i
		}
	}
	isMoved := func(n *descriptorpb.DescriptorProto) bool { return implicit[n.GetName()] }
	hasGroup := slices.ContainsFunc(m.NestedType, func(n *descriptorpb.DescriptorProto) bool { return implicit[n.GetName()] && isGroup(n) })
	end := lastDeclared
	if hasGroup && slices.ContainsFunc(m.NestedType[:end], isMoved) {
		end = len(m.NestedType)
	}
	for i := range end {
		if entry := m.NestedType[i]; implicit[entry.GetName()] {
			m.NestedType[i] = newPlaceholder(placeholderPrefix, i, taken)
			m.NestedType = append(m.NestedType, entry)
		}
	}
}

func nestedNames(m *descriptorpb.DescriptorProto) map[string]bool {
	names := map[string]bool{}
	for _, nested := range m.NestedType {
		names[nested.GetName()] = true
	}
	return names
}

func newPlaceholder(prefix string, index int, taken map[string]bool) *descriptorpb.DescriptorProto {
	name := prefix + strconv.Itoa(index)
	for taken[name] {
		name += "_"
	}
	return &descriptorpb.DescriptorProto{Name: &name}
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
