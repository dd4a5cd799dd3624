package protobuf

import (
	"bytes"
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// form is how a client has spelled a schema.
type form int

const (
	sourceText     form = iota // has map<> fields where the author has put them
	goText                     // has map<> fields before all nested messages, wherever the author has put them
	javaText                   // likewise; Java's client prints a file so, for example in the Maven and Gradle plugins
	declaredText               // declares its map entries, as Java does
	descriptorForm             // as Python and JavaScript send it
)

var (
	declaresEntry = regexp.MustCompile(`\boption\s+map_entry\s*=`)
	// adjacent finds the first word of a statement that follows another without an empty line.
	adjacent = regexp.MustCompile(`;\r?\n?[ \t]*([^\s}]\w*)`)

	spacedPackage    = regexp.MustCompile(`;\n\npackage `)
	spacedNested     = regexp.MustCompile(`\n *\n(  )+message `)
	adjacentMessages = regexp.MustCompile(`}\n *message `)
)

// formOf recognizes a client by its layout. Neither Go's serializer nor Java's client prints comments. Go prints an empty line
// before each statement, except before the further values of a repeated option. Java prints one before the first nested
// message, but not before the package or between siblings.
func formOf(sent string) form {
	if _, isDescriptor := asDescriptor(sent); isDescriptor {
		return descriptorForm
	}
	hasComment := false
	code := tokens.ReplaceAllStringFunc(sent, func(token string) string {
		hasComment = hasComment || isComment(token)
		if isString(token) || isComment(token) {
			return `""`
		}
		return token
	})
	isNoOption := func(match []string) bool { return match[1] != "option" }
	compact := slices.ContainsFunc(adjacent.FindAllStringSubmatch(code, -1), isNoOption)
	switch {
	case declaresEntry.MatchString(code):
		return declaredText
	case hasComment:
		return sourceText
	case (compact || adjacentMessages.MatchString(code)) && spacedNested.MatchString(code) && !spacedPackage.MatchString(code):
		return javaText
	case compact:
		return sourceText
	}
	return goText
}

// ImportedText returns the text to store for an ID of another registry, which has served the schema as sent. Readers resolve the
// same indexes as they did there. Confluent's descriptor of a map<> field has the entry last, and Chronik's has it in place.
func (s *Schema) ImportedText(sent string) (string, error) {
	switch form := formOf(sent); {
	case !s.Ambiguous() || s.file.skipsEntries || Served(sent) == Served(s.text):
		return s.text, nil
	case form == declaredText || form == descriptorForm:
		return s.rearranged(s.descriptor(), addPlaceholders, false)
	}
	return skipsEntriesComment + s.text, nil
}

// ShiftsForJava reports whether Java's deserializer gives a message another index if a registry serves text, which s was parsed
// from, than if it serves otherText. The deserializer counts a map only if the text declares its entry.
func (s *Schema) ShiftsForJava(text string, other *Schema, otherText string) bool {
	theirs := other.numberingAsServed(otherText)
	for name, index := range s.numberingAsServed(text) {
		if their, found := theirs[name]; found && their != index {
			return true
		}
	}
	return false
}

func (s *Schema) numberingAsServed(text string) numbering {
	form := formOf(text)
	return s.numbering(form == declaredText || form == descriptorForm)
}

// Writer is a client that registers or looks up a schema, and then writes message indexes.
type Writer struct {
	// Java means that the request comes from a Java client.
	Java bool

	schema        *Schema
	form          form
	normalizes    bool
	omitsSyntax   bool // as Java's serializer does for proto2 and for editions
	countsEntries bool
	javaScript    bool // see UseJavaScriptIndexes
	indexes       numbering
	statements    int
	fieldSum      int
	// The results of declarations. Confluent drops some options and the edition of a descriptor, so there can be several.
	declarations [][]byte
	rounded      [][]byte // likewise, if Confluent's normalization changes a default
}

// NewWriter describes the client that has sent a text. s is the result of parsing it, and of normalizing it if that applies.
// normalizes means that the client itself has requested normalization.
func NewWriter(s *Schema, sent string, normalizes bool) *Writer {
	w := &Writer{schema: s, form: formOf(sent), normalizes: normalizes, statements: countStatements(s.text), fieldSum: sumOfFields(s.text)}
	w.omitsSyntax = !syntaxStatement.MatchString(sent)
	w.countsEntries = !s.file.skipsEntries && (w.form != declaredText || !normalizes)
	w.indexes = s.numbering(w.countsEntries)
	w.declarations = [][]byte{declarations(s.descriptor())}
	if w.form == descriptorForm {
		plain, kept := s.descriptor(), s.keptByConfluent()
		dropCustomOptions(plain)
		if kept.Edition != nil {
			kept = s.withoutEdition(kept).descriptor()
		}
		w.declarations = append(w.declarations, declarations(plain), declarations(kept))
	}
	return w
}

// AcceptConfluentsOrder lets the writer also fit the normal form of Confluent's registry. Unlike Normalized, that sorts extensions,
// the aliases in an enum, and its first value.
func (w *Writer) AcceptConfluentsOrder() {
	file := w.schema.descriptor()
	if w.form == descriptorForm {
		file = w.schema.keptByConfluent()
	}
	eachPart(file, func(e *descriptorpb.EnumDescriptorProto) {
		slices.SortFunc(e.Value, func(a, b *descriptorpb.EnumValueDescriptorProto) int {
			return cmp.Or(cmp.Compare(a.GetNumber(), b.GetNumber()), cmp.Compare(a.GetName(), b.GetName()))
		})
	})
	sortExtensions(file.Extension)
	eachPart(file, func(m *descriptorpb.DescriptorProto) { sortExtensions(m.Extension) })
	if rounded := withRoundedDefaults(file); rounded != nil {
		w.rounded = [][]byte{declarations(rounded)}
	}
	w.declarations = append(w.declarations, declarations(file))
}

// sortExtensions groups extensions by the extended message, in the order of first appearance, and sorts each group by number.
func sortExtensions(extensions []*descriptorpb.FieldDescriptorProto) {
	first := map[string]int{}
	for i, f := range slices.Backward(extensions) {
		first[f.GetExtendee()] = i
	}
	slices.SortFunc(extensions, func(a, b *descriptorpb.FieldDescriptorProto) int {
		return cmp.Or(cmp.Compare(first[a.GetExtendee()], first[b.GetExtendee()]), cmp.Compare(a.GetNumber(), b.GetNumber()))
	})
}

// DeclaresEntries reports whether a text declares the entry message of a map.
func DeclaresEntries(text string) bool { return formOf(text) == declaredText }

// SkipsEntries reports whether a stored text is for writers that give map entries no index.
func SkipsEntries(stored string) bool { return strings.HasPrefix(stored, skipsEntriesComment) }

// SendsEntries reports whether the writer sends the entry messages of its maps, as the serializers of Java and Python do.
func (w *Writer) SendsEntries() bool { return !w.sendsMapFields() }

func (w *Writer) sendsMapFields() bool { return w.sendsFile() || w.form == goText }

// sendsFile reports whether the client is a tool that registers a file for others, as opposed to a serializer.
func (w *Writer) sendsFile() bool { return w.form == sourceText || w.form == javaText }

// Text returns the text to store, in which all clients resolve the writer's indexes. A text with map<> fields does not prove
// how its writers count. It stays ambiguous if it follows an ambiguous version, whose writers and readers must have agreed, or
// if Java serializers that normalize are likely to look it up and its records are probably of top-level
// messages. latest is nil for a new subject.
func (w *Writer) Text(latest *Schema, normalized bool) (string, error) {
	s := w.schema
	switch {
	case !s.Ambiguous() || s.file.skipsEntries:
		return s.text, nil
	case w.javaScript:
		return w.textForJavaScript()
	case !w.countsEntries:
		return s.rearranged(s.descriptor(), moveEntriesLast, w.form == declaredText)
	case latest != nil && latest.Ambiguous() && (w.sendsFile() || w.form == goText && s.SameIndexes(latest)):
		return format(&File{Result: s.file.Result, skipsEntries: latest.file.skipsEntries}, false)
	case w.sendsFile() && normalized && w.AmbiguousRecordType() == "":
		return s.text, nil
	case w.sendsFile() && w.normalizes:
		return s.rearranged(s.descriptor(), moveEntriesLast, true)
	case w.HidesOrder():
		return s.rearranged(s.descriptor(), addGuards, false)
	}
	return s.rearranged(s.descriptor(), addPlaceholders, false)
}

// Fit is how well a stored schema serves a writer. A higher value is better.
type Fit int

const (
	// Unfit means other declarations, or that all readers would resolve an index as another message.
	Unfit Fit = iota
	// Doubtful means that the stored text is ambiguous, and that Writer.Text would serve more readers.
	Doubtful
	// Guarded means that the stored text was made for a writer that hides its order, as this one does.
	Guarded
	// Resolves means that all readers resolve the writer's indexes.
	Resolves
	// AsSent means that the stored text is ambiguous, but is what this writer has always used.
	AsSent
)

// MayFit is false only if Fit would be Unfit for a canonical text. It is far cheaper than parsing that text.
func (w *Writer) MayFit(stored string) bool { return countStatements(stored) == w.statements }

// LeadingNames returns the package and the first message of a canonical text. They are equal in all schemas that fit a writer,
// and files that are generated for many tables often differ in nothing else.
func LeadingNames(text string) (pkg, message string) {
	for line := range strings.Lines(text) {
		if rest, found := strings.CutPrefix(line, "package "); found {
			pkg, _, _ = strings.Cut(rest, ";")
		}
		if rest, found := strings.CutPrefix(line, "message "); found {
			message, _, _ = strings.Cut(rest, " ")
			break
		}
	}
	return pkg, message
}

// countStatements counts the statements of a canonical text, except its options and imports.
func countStatements(text string) (n int) {
	uncounted := []string{"option ", "}", "rpc ", "import "}
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if strings.HasSuffix(line, ";") && !slices.ContainsFunc(uncounted, func(start string) bool { return strings.HasPrefix(line, start) }) {
			n++
		}
	}
	return n
}

// Fit compares the writer's schema with a stored one.
func (w *Writer) Fit(stored *Schema) Fit {
	if !w.hasDeclarationsOf(stored) {
		return Unfit
	}
	counted := stored.numbering(true)
	switch ambiguous := stored.Ambiguous(); {
	case ambiguous && (!w.countsEntries || w.sendsMapFields() && maps.Equal(w.indexes, counted)):
		return AsSent
	case ambiguous:
		return Doubtful
	case w.HidesOrder() && stored.Guarded():
		return Guarded
	case maps.Equal(w.indexes, counted):
		return Resolves
	case w.HidesOrder() && !stored.file.skipsEntries:
		return Resolves
	}
	return Unfit
}

// FitsAsImport is like Fit, but ignores the message indexes.
func (w *Writer) FitsAsImport(stored *Schema) bool { return w.hasDeclarationsOf(stored) }

func (w *Writer) hasDeclarationsOf(stored *Schema) bool {
	if w.form == goText && len(stored.file.FileDescriptorProto().GetWeakDependency()) > 0 {
		file := stored.descriptor()
		file.WeakDependency = nil // Go prints them as plain imports
		if w.declares(file) {
			return true
		}
	}
	if w.form == goText && groupField.MatchString(stored.text) && w.hasGroupsMovedIn(stored) {
		return true
	}
	return w.declares(stored.descriptor()) || w.Java && groupField.MatchString(stored.text) && w.declares(withGroupsLast(stored.descriptor()))
}

// hasGroupsMovedIn reports whether a stored schema is the writer's as Confluent prints it, with the groups after the other fields,
// and still has the same message indexes.
func (w *Writer) hasGroupsMovedIn(stored *Schema) bool {
	return maps.Equal(w.indexes, stored.numbering(true)) &&
		bytes.Equal(declarations(withGroupsLast(w.schema.descriptor())), declarations(stored.descriptor()))
}

func (w *Writer) declares(file *descriptorpb.FileDescriptorProto) bool {
	theirs := declarations(file)
	return slices.ContainsFunc(w.declarations, func(own []byte) bool { return bytes.Equal(own, theirs) })
}

// hasIndexesOf ignores the messages that only the stored schema declares.
func (w *Writer) hasIndexesOf(stored *Schema) bool {
	indexes := stored.numbering(true)
	for name, index := range w.indexes {
		if indexes[name] != index {
			return false
		}
	}
	return true
}

// MayReprint is false only if Reprints is false for every schema that Fit does not find anyway. Java's text of a small
// file can have Go's layout.
func (w *Writer) MayReprint() bool { return (w.Java || w.form == javaText) && w.HidesOrder() }

// Reprints reports whether Java's client sends the writer's text for a stored schema that it has fetched. Its deserializer
// and its plugins look up that text to learn the version. It has no comment and the maps first, but keeps the placeholders.
func (w *Writer) Reprints(stored *Schema) bool {
	return w.hasDeclarationsOf(stored) && maps.Equal(w.schema.numbering(false), stored.numbering(false))
}

// MissesImport reports whether Confluent would not give the writer an imported ambiguous schema without normalization. The
// writer sends its map entries and counts them, and the readers of that schema do not.
func (w *Writer) MissesImport(stored *Schema) bool {
	return stored.file.skipsEntries && w.countsEntries && !w.sendsMapFields()
}

// MayHavePlaceholders is false only if a canonical text has none. It is far cheaper than parsing that text.
func MayHavePlaceholders(text string) bool { return strings.Contains(text, placeholderPrefix) }

// AddsPlaceholders reports whether a result of ImportedText has placeholders that the sent text lacks.
func AddsPlaceholders(sent, imported string) bool {
	return MayHavePlaceholders(imported) && !MayHavePlaceholders(sent)
}

// SameDeclarations reports whether two schemas differ at most in their message indexes and in the order that declarations ignores.
func (s *Schema) SameDeclarations(other *Schema) bool {
	return bytes.Equal(declarations(s.descriptor()), declarations(other.descriptor()))
}

// declarations encodes a file without what clients and registries change as they print it: the places of map entries, oneofs
// and public imports, the weak imports, the placeholders, and the sign of a zero default, which release 0.4.0 has dropped.
func declarations(file *descriptorpb.FileDescriptorProto) []byte {
	eachPart(file, restoreBytesDefault)
	dropFeatureDefinitions(file)
	var plain, public []string
	for i, name := range file.Dependency {
		if slices.Contains(file.PublicDependency, int32(i)) {
			public = append(public, "public "+name)
		} else if !slices.Contains(file.WeakDependency, int32(i)) {
			plain = append(plain, name)
		}
	}
	file.Dependency, file.PublicDependency, file.WeakDependency = append(plain, public...), nil, nil
	eachPart(file, func(m *descriptorpb.DescriptorProto) {
		m.NestedType = slices.DeleteFunc(m.NestedType, isPlaceholder)
		implicit, declared := splitImplicit(m)
		slices.SortFunc(implicit, func(a, b *descriptorpb.DescriptorProto) int { return cmp.Compare(a.GetName(), b.GetName()) })
		m.NestedType = slices.Concat(declared, implicit)
		slices.SortStableFunc(m.Field, func(a, b *descriptorpb.FieldDescriptorProto) int { return cmp.Compare(oneofRank(a), oneofRank(b)) })
	})
	eachPart(file, func(f *descriptorpb.FieldDescriptorProto) {
		isFloat := f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_FLOAT || f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_DOUBLE
		if isFloat && f.GetDefaultValue() == "-0" {
			f.DefaultValue = new("0")
		}
	})
	return marshal(file)
}

func oneofRank(f *descriptorpb.FieldDescriptorProto) int32 {
	if f.OneofIndex == nil || f.GetProto3Optional() {
		return -1
	}
	return f.GetOneofIndex()
}

// withGroupsLast moves the groups of each message after its other fields, as Java's client prints a text. For other clients, their
// places matter, because a group has a message index.
func withGroupsLast(file *descriptorpb.FileDescriptorProto) *descriptorpb.FileDescriptorProto {
	eachPart(file, func(m *descriptorpb.DescriptorProto) {
		slices.SortStableFunc(m.Field, func(a, b *descriptorpb.FieldDescriptorProto) int { return groupRank(a) - groupRank(b) })
	})
	return file
}

func groupRank(f *descriptorpb.FieldDescriptorProto) int {
	if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP {
		return 1
	}
	return 0
}

// dropCustomOptions removes the options that are declared outside of descriptor.proto, except Confluent's.
func dropCustomOptions(file *descriptorpb.FileDescriptorProto) {
	dropOptions(file, func(option field) bool { return option.IsExtension() && option.ParentFile().Path() != metaFile })
}

func dropOptions(file *descriptorpb.FileDescriptorProto, drops func(option field) bool) {
	eachMessage(file.ProtoReflect(), func(part protoreflect.Message) {
		field := part.Descriptor().Fields().ByName("options")
		if field == nil || !part.Has(field) {
			return
		}
		options := part.Mutable(field).Message()
		for option := range options.Range {
			if drops(option) {
				options.Clear(option)
			}
		}
		if proto.Size(options.Interface()) == 0 {
			part.Clear(field)
		}
	})
}
