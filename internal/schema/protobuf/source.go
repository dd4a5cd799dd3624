package protobuf

import (
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// parse parses a file in any form that clients send: as a base64 descriptor, or as text that protoc may reject for its
// explicit map entries and for Confluent's options without their import.
func (c *compiler) parse(name, source string) (parser.Result, error) {
	if serialized, ok := asDescriptor(source); ok {
		return parseDescriptor(name, serialized)
	}
	tree, err := c.parseText(name, source)
	if err != nil {
		return nil, err
	}
	entries := takeMapEntryOptions(tree)
	respellFloatDefaults(tree)
	parsed, err := parser.ResultFromAST(tree, false, c.handler())
	if fatal(err) {
		return nil, err
	}
	file, needsMeta := parsed.FileDescriptorProto(), false
	if err := checkNames(file); err != nil {
		return nil, err
	}
	// Validation builds the full name of every element, so it follows the check of their length.
	parsed, err = parser.ResultFromAST(tree, true, c.handler())
	if fatal(err) {
		return nil, err
	}
	file = parsed.FileDescriptorProto()
	eachMessage(file.ProtoReflect(), func(m protoreflect.Message) {
		switch part := m.Interface().(type) {
		case *descriptorpb.DescriptorProto:
			if entries[parsed.MessageNode(part)] {
				part.Options = &descriptorpb.MessageOptions{MapEntry: new(true)}
			}
		case *descriptorpb.UninterpretedOption_NamePart:
			option, ok := strings.CutPrefix(strings.TrimPrefix(part.GetNamePart(), "."), "confluent.")
			needsMeta = needsMeta || ok && strings.HasSuffix(option, "_meta")
		case *descriptorpb.UninterpretedOption:
			if c.lenient && part.AggregateValue != nil {
				part.AggregateValue = new(literalFields(tree, parsed.OptionNode(part).GetValue()))
			}
		}
	})
	if c.lenient {
		c.shortenImports(file)
		if err := restoreEscapes(file); err != nil {
			return nil, err
		}
	}
	if needsMeta = needsMeta && file.GetPackage() != "confluent" && !slices.Contains(file.GetDependency(), metaFile); needsMeta {
		file.Dependency = append(file.Dependency, metaFile)
	}
	if len(entries) > 0 || needsMeta { // the linker accepts explicit map entries only in a descriptor
		return parser.ResultWithoutAST(file), nil
	}
	return parsed, nil
}

// shortenImports removes "./" from imports, as Confluent does, unless a reference has that prefix too.
func (c *compiler) shortenImports(file *descriptorpb.FileDescriptorProto) {
	for i, name := range file.Dependency {
		if short, found := strings.CutPrefix(name, "./"); found {
			if _, err := c.read(name); err != nil {
				file.Dependency[i] = short
			}
		}
	}
}

func asDescriptor(source string) (serialized []byte, ok bool) {
	serialized, err := base64.StdEncoding.DecodeString(strings.TrimSpace(source))
	return serialized, err == nil
}

func parseDescriptor(name string, serialized []byte) (parser.Result, error) {
	if nestedBeyond(serialized, maxNesting) {
		return nil, errNesting
	}
	file := new(descriptorpb.FileDescriptorProto)
	if proto.Unmarshal(serialized, file) != nil {
		return nil, errors.New("expected the text of a .proto file, or a FileDescriptorProto in base64")
	}
	file.Name, file.SourceCodeInfo = &name, nil
	if file.GetEdition() == descriptorpb.Edition_EDITION_2024 { // the compiler lacks it, and it changes no encoding
		file.Edition = descriptorpb.Edition_EDITION_2023.Enum()
	}
	err := checkNames(file)
	eachMessage(file.ProtoReflect(), func(m protoreflect.Message) {
		switch part := m.Interface().(type) {
		case *descriptorpb.UninterpretedOption:
			err = errors.New("the descriptor has uninterpreted options; send the descriptor of a compiled file")
		case *descriptorpb.FieldDescriptorProto:
			if part.JsonName == nil { // generated Python code omits the default, which the linker would read as ""
				part.JsonName = new(defaultJSONName(part.GetName()))
			}
		}
	})
	return parser.ResultWithoutAST(file), err
}

// defaultJSONName converts a field's name to camel case, as protoc does.
func defaultJSONName(name string) string {
	words := strings.Split(name, "_")
	for i, word := range words[1:] {
		if word != "" {
			words[i+1] = strings.ToUpper(word[:1]) + word[1:]
		}
	}
	return strings.Join(words, "")
}

// takeMapEntryOptions removes the option map_entry, and returns its value for the messages that had it.
func takeMapEntryOptions(tree *ast.FileNode) map[ast.Node]bool {
	entries := map[ast.Node]bool{}
	_ = ast.Walk(tree, &ast.SimpleVisitor{DoVisitMessageNode: func(message *ast.MessageNode) error { // never fails
		message.Decls = slices.DeleteFunc(message.Decls, func(element ast.MessageElement) bool {
			option, ok := element.(*ast.OptionNode)
			if ok = ok && option.Name.Parts[0].Value() == "map_entry"; ok {
				entries[message] = option.Val.Value() == ast.Identifier("true")
			}
			return ok
		})
		return nil
	}})
	return entries
}

// respellFloatDefaults replaces the defaults that serializers send and the compiler misreads: -0, which would lose its sign, and Go's NaN.
func respellFloatDefaults(tree *ast.FileNode) {
	_ = ast.Walk(tree, &ast.SimpleVisitor{DoVisitFieldNode: func(field *ast.FieldNode) error { // never fails
		if kind := field.FldType.AsIdentifier(); kind != "float" && kind != "double" {
			return nil
		}
		for _, option := range field.Options.GetElements() {
			if option.Name.Parts[0].Value() != "default" {
				continue
			}
			if zero, ok := option.Val.(*ast.NegativeIntLiteralNode); ok && zero.Val == 0 {
				option.Val = ast.NewSignedFloatLiteralNode(zero.Minus, zero.Uint)
			}
			if name, ok := option.Val.(*ast.IdentNode); ok && name.Val == "NaN" {
				name.Val = "nan"
			}
		}
		return nil
	}})
}

// eachMessage visits a part of a descriptor, and then all parts within it.
func eachMessage(m protoreflect.Message, visit func(protoreflect.Message)) {
	visit(m)
	for field, value := range m.Range {
		switch {
		case field.Message() == nil, field.IsExtension(): // the value of a custom option is no part
		case field.IsList():
			for i := range value.List().Len() {
				eachMessage(value.List().Get(i).Message(), visit)
			}
		default:
			eachMessage(value.Message(), visit)
		}
	}
}

// eachPart visits the parts of a file that have one type, each before those within it.
func eachPart[T proto.Message](file *descriptorpb.FileDescriptorProto, visit func(T)) {
	eachMessage(file.ProtoReflect(), func(m protoreflect.Message) {
		if part, ok := m.Interface().(T); ok {
			visit(part)
		}
	})
}
