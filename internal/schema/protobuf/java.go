package protobuf

import (
	"bytes"
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

const stringPattern = `"(?:[^"\\]|\\.)*"`

var (
	// stringOrParams matches a string, or one of Confluent's options up to the end of its parameters.
	stringOrParams = regexp.MustCompile(stringPattern + `|\(\.confluent\.\w+_meta\) = \{\s+(?:doc: ` + stringPattern + `,\s+)?` +
		`params: \[(?:` + stringPattern + `|[^"\]])*\]`)
	stringOrPartialParam = regexp.MustCompile(stringPattern + `|\{\s*(?:(?:key|value): ` + stringPattern + `\s*)?\}`)
	groupField           = regexp.MustCompile(` group [A-Z]\w* = `)
	syntaxStatement      = regexp.MustCompile(`\b(?:syntax|edition)\s*=\s*["']`)
	highByteOrEscape     = regexp.MustCompile(`\\(?:[23][0-7]{2}|.)`)
	expandedAny          = regexp.MustCompile(`\[[\w./-]+/[\w.]+\]: \{`)
)

// Served returns a canonical text of any release in a spelling that all clients read correctly. Both texts have the same
// declarations. The stored text cannot change instead, because the identity of its ID derives from it.
func Served(text string) string { return completeParams(spellForJava(text)) }

// completeParams adds the empty keys and values that the printer omits from the parameters in Confluent's options. Without them,
// Java's client throws a NullPointerException.
func completeParams(text string) string {
	if !strings.Contains(text, "params: [") {
		return text
	}
	return stringOrParams.ReplaceAllStringFunc(text, func(option string) string {
		return stringOrPartialParam.ReplaceAllStringFunc(option, completeParam)
	})
}

func completeParam(token string) string {
	switch member := strings.Trim(token, "{} \n"); {
	case isString(token):
		return token
	case member == "":
		return `{ key: "", value: "" }`
	case strings.HasPrefix(member, "key"):
		return "{ " + member + `, value: "" }`
	default:
		return `{ key: "", ` + member + " }"
	}
}

// JavaRejects reports whether a canonical text has syntax that the parser of Confluent's Java client lacks.
func JavaRejects(text string) bool {
	return hasEdition(text) || hasExpandedAny(text) || hasComplexGroup(text)
}

// JavaHidesEncoding reports whether Java's serializer may print a canonical text as a schema with another encoding.
func JavaHidesEncoding(text string) bool { return hasEdition(text) || groupField.MatchString(text) }

func hasEdition(text string) bool {
	return strings.HasPrefix(strings.TrimPrefix(text, skipsEntriesComment), "edition")
}

func hasExpandedAny(text string) bool {
	return strings.Contains(text, "]: {") && expandedAny.MatchString(text)
}

// ForJava returns the schema without the syntax that JavaRejects finds. Java derives the same message indexes from it, and
// the same encoding except for groups.
func (s *Schema) ForJava() *Schema {
	if !JavaRejects(s.text) {
		return s
	}
	if hasComplexGroup(s.text) {
		return s.withGroupsAsMessages()
	}
	return s.withoutEdition(s.javaDescriptor(), s.markPacked)
}

// markPacked adds the option to the fields that an edition packs without it. Java ignores that feature in proto2, and would write
// keys with other bytes than generated classes do.
func (s *Schema) markPacked(file *descriptorpb.FileDescriptorProto) {
	s.eachField(file, func(f *descriptorpb.FieldDescriptorProto, own field) {
		if own.IsPacked() {
			f.Options = cmp.Or(f.Options, &descriptorpb.FieldOptions{})
			f.Options.Packed = new(true)
		}
	})
}

// eachField visits the fields and extensions of a file that the schema also declares.
func (s *Schema) eachField(file *descriptorpb.FileDescriptorProto, visit func(f *descriptorpb.FieldDescriptorProto, own field)) {
	_ = walk.DescriptorProtos(file, func(name protoreflect.FullName, part proto.Message) error { // never fails
		f, isField := part.(*descriptorpb.FieldDescriptorProto)
		if own, found := s.file.FindDescriptorByName(name).(field); found && isField {
			visit(f, own)
		}
		return nil
	})
}

func (s *Schema) javaDescriptor() *descriptorpb.FileDescriptorProto {
	file := s.descriptor()
	if hasExpandedAny(s.text) {
		dropCustomOptions(file)
	}
	return file
}

// withoutEdition compiles a changed copy of the descriptor. Like Confluent, it turns an edition into a proto2 file that has the features
// as options, and applies further changes to that file. It returns s if the result would be invalid.
func (s *Schema) withoutEdition(file *descriptorpb.FileDescriptorProto, changes ...func(*descriptorpb.FileDescriptorProto)) *Schema {
	linked, err := newCompiler(s.read, s.lenient).link(parser.ResultWithoutAST(file))
	if err != nil {
		return s
	}
	if file.Edition != nil {
		file.Syntax, file.Edition = nil, nil // only now, because the linker rejects features in proto2
		for _, change := range changes {
			change(file)
		}
	}
	text, err := format(&File{Result: linked, skipsEntries: s.file.skipsEntries}, false)
	if err != nil {
		return s
	}
	converted, err := compileAndPrint(text, s.read)
	if err != nil {
		return s
	}
	return converted
}

// dropUnprintedOptions removes the standard options that Java's client and Confluent's registry omit as they print a descriptor.
func dropUnprintedOptions(file *descriptorpb.FileDescriptorProto) {
	eachPart(file, dropMessageSet)
	dropOptions(file, func(option field) bool {
		return !option.IsExtension() && strings.HasSuffix(string(option.Name()), "lazy") || option.Name() == legacyJSONOption
	})
}

// dropMessageSet turns a message set into a plain message, in which "max" is a lower number.
func dropMessageSet(m *descriptorpb.DescriptorProto) {
	if m.Options == nil || m.Options.MessageSetWireFormat == nil {
		return
	}
	m.Options.MessageSetWireFormat = nil
	for _, r := range m.ExtensionRange {
		r.End = new(min(r.GetEnd(), int32(protowire.MaxValidNumber)+1))
	}
}

// dropLanguageFeatures removes the features that only a code generator reads, such as those of go_features.proto.
func dropLanguageFeatures(features *descriptorpb.FeatureSet) {
	m := features.ProtoReflect()
	m.SetUnknown(nil)
	for feature := range m.Range {
		if feature.IsExtension() {
			m.Clear(feature)
		}
	}
}

const legacyJSONOption = "deprecated_legacy_json_field_conflicts"

// MayBeConverted is false only if Converted finds nothing that Fit would not. It spares parsing the stored text.
func (w *Writer) MayBeConverted(stored string) bool {
	if sumOfFields(stored) != w.fieldSum {
		return false
	}
	if len(w.rounded) > 0 {
		return true
	}
	if w.form == descriptorForm {
		return groupField.MatchString(w.schema.text)
	}
	if w.omitsSyntax && groupField.MatchString(stored) || w.Java && strings.Contains(stored, "(.") && w.MayFit(stored) {
		return true
	}
	return JavaRejects(stored) || strings.Contains(stored, "lazy = ") || strings.Contains(stored, legacyJSONOption)
}

// sumOfFields is a checksum of the field names in a canonical text. It ignores their order and their case, which differs for a group.
func sumOfFields(text string) (sum int) {
	for line := range strings.Lines(text) {
		left, _, assigns := strings.Cut(strings.TrimSpace(line), " = ")
		space := strings.LastIndexByte(left, ' ')
		if !assigns || space < 0 || strings.HasPrefix(left, "option ") || strings.ContainsAny(left, `"(:}`) {
			continue
		}
		for _, letter := range strings.ToLower(left[space:]) {
			sum += int(letter)
		}
	}
	return sum
}

// Converted reports whether the writer's schema and a stored one differ only because Java has printed one of them. Confluent's
// registry has done so with a descriptor, and Java's client with a text.
func (w *Writer) Converted(stored *Schema) bool {
	if w.RoundsTo(stored) {
		return true
	}
	if w.form == descriptorForm {
		return w.hasGroupsAsMessages(stored)
	}
	// Java omits the custom options whose extensions the application has not loaded.
	return w.Prints(stored) || w.Java && w.fitsPrinted(stored.withoutEdition(stored.keptByConfluent()))
}

// Prints reports whether Java's client sends the writer's text for a stored schema, or for the result of ForJava.
func (w *Writer) Prints(stored *Schema) bool {
	file := stored.javaDescriptor()
	dropUnprintedOptions(file)
	return w.fitsPrinted(stored.withoutEdition(file)) || w.fitsPrinted(stored.ForJava().WithBytesAsCharacters())
}

// WithBytesAsCharacters returns the schema as Java's parser reads it: an escaped byte in an option becomes the character with that
// number. It returns s if the result would be invalid.
func (s *Schema) WithBytesAsCharacters() *Schema {
	text := highByteOrEscape.ReplaceAllStringFunc(s.text, func(escape string) string {
		code, err := strconv.ParseUint(escape[1:], 8, 8)
		if err != nil || code < utf8.RuneSelf {
			return escape
		}
		return string(rune(code))
	})
	if text == s.text {
		return s
	}
	converted, err := compileAndPrint(text, s.read)
	if err != nil {
		return s
	}
	return converted
}

func (w *Writer) fitsPrinted(s *Schema) bool {
	return w.Fit(s) >= Resolves || w.MayReprint() && w.Reprints(s) || w.omitsSyntax && w.hasMessagesForGroups(s)
}

// hasMessagesForGroups reports whether the writer's schema is a stored one, with a message field in place of each group.
func (w *Writer) hasMessagesForGroups(stored *Schema) bool {
	for name, index := range stored.numbering(true) {
		if w.indexes[name] != index {
			return false
		}
	}
	file := w.schema.descriptor()
	stored.eachField(file, func(f *descriptorpb.FieldDescriptorProto, theirs field) {
		if theirs.Kind() == protoreflect.GroupKind {
			f.Type = descriptorpb.FieldDescriptorProto_TYPE_GROUP.Enum()
		}
	})
	return !stored.Ambiguous() && bytes.Equal(declarations(file), declarations(stored.descriptor()))
}

// mayBeGroup reports whether a message field looks exactly like a group that Java has printed.
func mayBeGroup(f field) bool {
	m := f.Message()
	return m != nil && f.Syntax() == protoreflect.Proto2 && m.Parent() == f.Parent() && string(f.Name()) == strings.ToLower(string(m.Name()))
}

// hasGroupsAsMessages reports whether a stored schema is the writer's, with a message field in place of each group.
func (w *Writer) hasGroupsAsMessages(stored *Schema) bool {
	file := w.schema.keptByConfluent()
	eachPart(file, groupToMessage)
	return !stored.Ambiguous() && w.hasIndexesOf(stored) && bytes.Equal(declarations(file), declarations(stored.descriptor()))
}

// keptByConfluent returns a copy of the descriptor with only the options that Confluent stores.
func (s *Schema) keptByConfluent() *descriptorpb.FileDescriptorProto {
	file := s.descriptor()
	dropCustomOptions(file)
	dropUnprintedOptions(file)
	eachPart(file, dropLanguageFeatures)
	eachOptions(file, dropEmptyMeta)
	dropOptions(file, func(field) bool { return false }) // removes the lists that are now empty
	return file
}

func dropEmptyMeta(options protoreflect.Message) {
	for option, value := range options.Range {
		if option.IsExtension() && option.ParentFile().Path() == metaFile && proto.Size(value.Message().Interface()) == 0 {
			options.Clear(option)
		}
	}
}

// restoreBytesDefault interprets the default of a bytes field that Confluent has printed without quotes.
func restoreBytesDefault(f *descriptorpb.FieldDescriptorProto) {
	options := f.GetOptions().GetUninterpretedOption()
	i := slices.IndexFunc(options, isDefault)
	if i < 0 || f.GetType() != descriptorpb.FieldDescriptorProto_TYPE_BYTES {
		return
	}
	switch option := options[i]; {
	case option.IdentifierValue != nil:
		f.DefaultValue = option.IdentifierValue
	case option.PositiveIntValue != nil:
		f.DefaultValue = new(strconv.FormatUint(option.GetPositiveIntValue(), 10))
	case option.NegativeIntValue != nil:
		f.DefaultValue = new(strconv.FormatInt(option.GetNegativeIntValue(), 10))
	default:
		return
	}
	f.Options.UninterpretedOption = slices.Delete(options, i, i+1)
	if proto.Size(f.Options) == 0 {
		f.Options = nil
	}
}

// MayLoseOptions is false if Confluent would not have stored the second canonical text for an import of the writer that has the
// first. It spares parsing them.
func (w *Writer) MayLoseOptions(sent, stored string) bool {
	return w.form == descriptorForm && len(stored) < len(sent) && sumOfFields(sent) == sumOfFields(stored)
}

// LosesOptionsTo reports whether Confluent drops options from the schema's descriptor, and stores the other schema for it.
func (s *Schema) LosesOptionsTo(stored *Schema) bool {
	return !s.SameDeclarations(stored) && bytes.Equal(declarations(s.keptByConfluent()), declarations(stored.descriptor()))
}

// restoreEdition undoes withoutEdition for a file that is not linked yet. Only features show that a file had an edition.
func restoreEdition(file *descriptorpb.FileDescriptorProto) {
	hasFeatures := false
	eachPart(file, func(option *descriptorpb.UninterpretedOption) {
		hasFeatures = hasFeatures || optionName(option) == "features" && !option.GetName()[0].GetIsExtension()
	})
	if hasFeatures && file.Edition == nil && file.GetSyntax() != "proto3" {
		file.Syntax, file.Edition = new("editions"), descriptorpb.Edition_EDITION_2023.Enum()
		eachPart(file, unmarkPacked)
	}
}

// unmarkPacked removes the option that markPacked adds, because an edition forbids it.
func unmarkPacked(options *descriptorpb.FieldOptions) {
	options.UninterpretedOption = slices.DeleteFunc(options.UninterpretedOption, func(option *descriptorpb.UninterpretedOption) bool {
		return optionName(option) == "packed" && option.GetIdentifierValue() == "true"
	})
}

// dropFeatureDefinitions removes the options that define the features of editions in Protobuf's own files, which some serializers
// register as imports. Confluent stores only the parts of these options that its release of Protobuf knows.
func dropFeatureDefinitions(file *descriptorpb.FileDescriptorProto) {
	if file.GetPackage() == "google.protobuf" {
		dropOptions(file, func(option field) bool {
			return option.Name() == "feature_support" || option.Name() == "edition_defaults"
		})
	}
}
