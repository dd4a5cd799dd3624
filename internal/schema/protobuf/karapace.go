package protobuf

import (
	"bytes"
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// MayBeReduced is false only if ReducedTo finds nothing that Fit would not. It spares parsing the stored schemas.
func (w *Writer) MayBeReduced() bool {
	changes := strings.Contains(w.schema.text, aggregateStart)
	eachPart(w.schema.file.FileDescriptorProto(), func(e *descriptorpb.EnumDescriptorProto) {
		changes = changes || len(e.ReservedRange)+len(e.ReservedName) > 0
	})
	eachPart(w.schema.file.FileDescriptorProto(), func(m *descriptorpb.DescriptorProto) { changes = changes || len(m.Extension) > 0 })
	eachPart(w.schema.file.FileDescriptorProto(), func(f *descriptorpb.FieldDescriptorProto) { changes = changes || hasEmptyDefault(f) })
	return w.form == descriptorForm || changes && !w.HidesOrder()
}

// ReducedTo reports whether a stored schema is what Karapace keeps of the writer's. It has the same fields and message indexes,
// but its enums reserve nothing, and it has no empty defaults. Of a descriptor, Karapace also drops the services and most options, so that map entries
// become ordinary messages, and it prints optimize_for as a number. In a text, it puts quotes around all values within an
// aggregate option. Both make the option invalid. It also moves nested extend blocks to the top level.
func (w *Writer) ReducedTo(stored *Schema) bool {
	return w.hasIndexesOf(stored) && w.ImportReducedTo(w.schema, stored) // a placeholder may have the place of an entry
}

// ImportReducedTo is ReducedTo for a file that the writer imports, whose message indexes do not appear in the writer's records.
func (w *Writer) ImportReducedTo(imported, stored *Schema) bool {
	sortNested := func(m *descriptorpb.DescriptorProto) {
		slices.SortFunc(m.NestedType, func(a, b *descriptorpb.DescriptorProto) int { return cmp.Compare(a.GetName(), b.GetName()) })
	}
	file, theirs := w.reduce(imported, stored)
	eachPart(file, sortNested)
	eachPart(theirs, sortNested)
	return bytes.Equal(declarations(file), declarations(theirs))
}

// reduce returns the descriptors of both schemas, without the differences that Karapace causes if the writer sends the first.
func (w *Writer) reduce(sent, stored *Schema) (file, theirs *descriptorpb.FileDescriptorProto) {
	file, theirs = sent.descriptor(), stored.descriptor()
	reduceText(file)
	slices.SortFunc(theirs.Extension, byFieldName)
	dropEmptyDefaults(theirs)
	if w.form == descriptorForm && file.Edition == nil { // Karapace stores no edition, whose options can select an encoding
		reduceDescriptor(file)
		dropOptimizeFor(theirs)
		eachPart(theirs, dropDeprecation)
		if !stored.Ambiguous() { // otherwise its readers may resolve other indexes
			sent.unmarkEntries(theirs)
		}
	} else if hasInvalidAggregate(theirs) && slices.Equal(aggregateValues(sent.text), aggregateValues(stored.text)) {
		dropAggregates(file)
		dropAggregates(theirs)
	}
	return file, theirs
}

// Reduced returns one text for a schema and for the form in which Karapace writes its text again. It is not a valid schema.
// Stored digests cover it.
func (s *Schema) Reduced() string { return s.reduced(s.descriptor()) }

// Encoding is Reduced without the standard options that only code generators read, such as go_package.
func (s *Schema) Encoding() string {
	file := s.descriptor()
	dropOptions(file, func(option field) bool {
		isScalarOfFile := option.ContainingMessage().Name() == "FileOptions" && option.Message() == nil // unlike its features
		return !option.IsExtension() && (isScalarOfFile || option.Name() == "deprecated")
	})
	return s.reduced(file)
}

func (s *Schema) reduced(file *descriptorpb.FileDescriptorProto) string {
	reduceText(file)
	dropAggregates(file)
	text, err := s.rearranged(file, func(*descriptorpb.DescriptorProto) {}, false) // only an import has that marker
	if err != nil {                                                                // a nested extension can have the name of another
		return s.text
	}
	return text + strings.Join(aggregateValues(s.text), "\n")
}

// reduceText applies the changes that Karapace makes to every file, except those within aggregate options.
func reduceText(file *descriptorpb.FileDescriptorProto) {
	var nested []*descriptorpb.FieldDescriptorProto
	eachPart(file, func(m *descriptorpb.DescriptorProto) { nested, m.Extension = append(nested, m.Extension...), nil })
	file.Extension = append(file.Extension, nested...)
	slices.SortFunc(file.Extension, byFieldName)
	eachPart(file, func(e *descriptorpb.EnumDescriptorProto) { e.ReservedRange, e.ReservedName = nil, nil })
	dropEmptyDefaults(file)
}

func byFieldName(a, b *descriptorpb.FieldDescriptorProto) int {
	return cmp.Compare(a.GetName(), b.GetName())
}

// reduceDescriptor removes what Karapace drops only from a descriptor.
func reduceDescriptor(file *descriptorpb.FileDescriptorProto) {
	dropOptimizeFor(file)
	dropOptions(file, field.IsExtension)
	file.Service, file.WeakDependency = nil, nil
	// Karapace drops all extensions, but readers need those that are fields of records.
	file.Extension = slices.DeleteFunc(file.Extension, func(f *descriptorpb.FieldDescriptorProto) bool {
		return strings.HasPrefix(f.GetExtendee(), ".google.protobuf.")
	})
	eachPart(file, func(m *descriptorpb.DescriptorProto) { m.Options, m.ExtensionRange = nil, nil })
	eachPart(file, func(e *descriptorpb.EnumDescriptorProto) { e.Options = nil })
	eachPart(file, func(v *descriptorpb.EnumValueDescriptorProto) {
		if v.GetOptions().GetDeprecated() {
			v.Options = &descriptorpb.EnumValueOptions{Deprecated: new(true)}
		} else {
			v.Options = nil
		}
	})
	eachPart(file, func(f *descriptorpb.FieldDescriptorProto) {
		f.Options, f.JsonName = nil, new(defaultJSONName(f.GetName()))
		// Readers need the default of an optional field, and Karapace cannot store a proto2 descriptor with such a field.
		if f.OneofIndex != nil || f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REQUIRED {
			f.DefaultValue = nil
		}
	})
}

// dropDeprecation removes an option of messages that only some versions of Karapace keep.
func dropDeprecation(m *descriptorpb.DescriptorProto) {
	if m.Options == nil {
		return
	}
	m.Options.Deprecated = nil
	if proto.Size(m.Options) == 0 {
		m.Options = nil
	}
}

// unmarkEntries turns the map entries that a file shares with the schema into ordinary messages. Only some versions of Karapace do.
func (s *Schema) unmarkEntries(file *descriptorpb.FileDescriptorProto) {
	_ = walk.DescriptorProtos(file, func(name protoreflect.FullName, part proto.Message) error { // never fails
		m, isMessage := part.(*descriptorpb.DescriptorProto)
		if own, found := s.file.FindDescriptorByName(name).(protoreflect.MessageDescriptor); isMessage && found && own.IsMapEntry() {
			m.Options = nil
		}
		return nil
	})
}

func hasEmptyDefault(f *descriptorpb.FieldDescriptorProto) bool {
	return f.DefaultValue != nil && f.GetDefaultValue() == ""
}

func dropEmptyDefaults(file *descriptorpb.FileDescriptorProto) {
	eachPart(file, func(f *descriptorpb.FieldDescriptorProto) {
		if hasEmptyDefault(f) {
			f.DefaultValue = nil
		}
	})
}

func dropOptimizeFor(file *descriptorpb.FileDescriptorProto) {
	options := file.Options
	if options == nil {
		return
	}
	options.OptimizeFor = nil
	options.UninterpretedOption = slices.DeleteFunc(options.UninterpretedOption, func(option *descriptorpb.UninterpretedOption) bool {
		return option.GetName()[0].GetNamePart() == "optimize_for"
	})
	if proto.Size(options) == 0 {
		file.Options = nil
	}
}

func hasInvalidAggregate(file *descriptorpb.FileDescriptorProto) (found bool) {
	eachPart(file, func(option *descriptorpb.UninterpretedOption) { found = found || option.AggregateValue != nil })
	return found
}

// dropAggregates removes the custom options whose values are messages.
func dropAggregates(file *descriptorpb.FileDescriptorProto) {
	eachPart(file, func(part withUninterpreted) {
		options := part.ProtoReflect()
		kept := slices.DeleteFunc(slices.Clone(part.GetUninterpretedOption()), func(option *descriptorpb.UninterpretedOption) bool {
			return option.AggregateValue != nil
		})
		options.Range(func(option protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
			if option == uninterpretedField(options) || option.IsExtension() && option.Message() != nil {
				options.Clear(option)
			}
			return true
		})
		appendUninterpreted(options, kept)
	})
}

// aggregateStart begins the value of an aggregate option in a canonical text.
const aggregateStart = "= {"

var aggregateToken = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|= \{|[{}]|[\w.+-]+:?`)

// aggregateValues returns the scalars within the aggregate options of a canonical text, without quotes, and each after the name
// of its field. They are sorted, because the printer merges and reorders only the options that are valid.
func aggregateValues(text string) (values []string) {
	depth, field := 0, ""
	for _, token := range aggregateToken.FindAllString(text, -1) {
		switch {
		case token == aggregateStart:
			depth++
		case depth == 0:
		case token == "{":
			depth++
		case token == "}":
			depth--
		case strings.HasSuffix(token, ":"):
			field = token
		default:
			token = strings.Trim(token, `"`)
			if number, err := strconv.ParseFloat(token, 64); err == nil {
				token = strconv.FormatFloat(number, 'g', -1, 64)
			} else if integer, err := strconv.ParseInt(token, 0, 64); err == nil { // hexadecimal
				token = strconv.FormatFloat(float64(integer), 'g', -1, 64)
			}
			values = append(values, field+token)
		}
	}
	slices.Sort(values)
	return values
}
