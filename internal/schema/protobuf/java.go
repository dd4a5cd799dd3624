package protobuf

import (
	"bytes"
	"regexp"
	"strings"

	"github.com/bufbuild/protocompile/parser"
	"google.golang.org/protobuf/types/descriptorpb"
)

const stringPattern = `"(?:[^"\\]|\\.)*"`

var (
	// stringOrParams matches a string, or one of Confluent's options up to the end of its parameters.
	stringOrParams = regexp.MustCompile(stringPattern + `|\(\.confluent\.\w+_meta\) = \{\s+(?:doc: ` + stringPattern + `,\s+)?` +
		`params: \[(?:` + stringPattern + `|[^"\]])*\]`)
	stringOrPartialParam = regexp.MustCompile(stringPattern + `|\{\s*(?:(?:key|value): ` + stringPattern + `\s*)?\}`)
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
	return strings.HasPrefix(strings.TrimPrefix(text, skipsEntriesComment), "edition") || hasExpandedAny(text)
}

func hasExpandedAny(text string) bool {
	return strings.Contains(text, "]: {") && expandedAny.MatchString(text)
}

// ForJava returns the schema without the syntax that JavaRejects finds. Java derives the same encoding and message indexes from it.
func (s *Schema) ForJava() *Schema { return s.withoutEdition(s.javaDescriptor()) }

func (s *Schema) javaDescriptor() *descriptorpb.FileDescriptorProto {
	file := s.descriptor()
	if hasExpandedAny(s.text) {
		dropCustomOptions(file)
	}
	return file
}

// withoutEdition compiles a changed copy of the descriptor. Like Confluent, it turns an edition into a proto2 file that has the features
// as options. It returns s if the result would be invalid.
func (s *Schema) withoutEdition(file *descriptorpb.FileDescriptorProto) *Schema {
	linked, err := newCompiler(s.read, s.lenient).link(parser.ResultWithoutAST(file))
	if err != nil {
		return s
	}
	if file.Edition != nil {
		file.Syntax, file.Edition = nil, nil // only now, because the linker rejects features in proto2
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
	dropOptions(file, func(option field) bool {
		return !option.IsExtension() && strings.HasSuffix(string(option.Name()), "lazy") || option.Name() == legacyJSONOption
	})
}

const legacyJSONOption = "deprecated_legacy_json_field_conflicts"

// MayBeConverted is false only if Converted finds nothing that Fit would not. It spares parsing the stored text.
func (w *Writer) MayBeConverted(stored string) bool {
	if w.form == descriptorForm {
		return strings.Contains(w.schema.text, " group ")
	}
	return JavaRejects(stored) || strings.Contains(stored, "lazy = ") || strings.Contains(stored, legacyJSONOption)
}

// Converted reports whether the writer's schema and a stored one differ only because Java has printed one of them. Confluent's
// registry has done so with a descriptor, and Java's client with a text.
func (w *Writer) Converted(stored *Schema) bool {
	if w.form == descriptorForm {
		return w.hasGroupsAsMessages(stored)
	}
	fits := func(s *Schema) bool { return w.Fit(s) >= Resolves || w.MayReprint() && w.Reprints(s) }
	file := stored.javaDescriptor()
	dropUnprintedOptions(file)
	return fits(stored.withoutEdition(file)) || fits(stored.ForJava())
}

// hasGroupsAsMessages reports whether a stored schema is the writer's, with a message field in place of each group.
func (w *Writer) hasGroupsAsMessages(stored *Schema) bool {
	file := w.schema.keptByConfluent()
	eachPart(file, func(f *descriptorpb.FieldDescriptorProto) {
		if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP {
			f.Type = descriptorpb.FieldDescriptorProto_TYPE_MESSAGE.Enum()
		}
	})
	return !stored.Ambiguous() && w.hasIndexesOf(stored) && bytes.Equal(declarations(file), declarations(stored.descriptor()))
}

// keptByConfluent returns a copy of the descriptor with only the options that Confluent stores.
func (s *Schema) keptByConfluent() *descriptorpb.FileDescriptorProto {
	file := s.descriptor()
	dropCustomOptions(file)
	dropUnprintedOptions(file)
	return file
}

// restoreEdition undoes withoutEdition for a file that is not linked yet. Only features show that a file had an edition.
func restoreEdition(file *descriptorpb.FileDescriptorProto) {
	hasFeatures := false
	eachPart(file, func(option *descriptorpb.UninterpretedOption) {
		hasFeatures = hasFeatures || optionName(option) == "features" && !option.GetName()[0].GetIsExtension()
	})
	if hasFeatures && file.Edition == nil && file.GetSyntax() != "proto3" {
		file.Syntax, file.Edition = new("editions"), descriptorpb.Edition_EDITION_2023.Enum()
	}
}
