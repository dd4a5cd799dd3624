package serde

import (
	"encoding/base64"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// parseProto parses a file in any form that registries return: as a base64 descriptor, or as text that protoc may
// reject for its explicit map entries and undeclared options.
func parseProto(name, source string, handler *reporter.Handler) (parser.Result, error) {
	if serialized, err := base64.StdEncoding.DecodeString(source); err == nil {
		if file := new(descriptorpb.FileDescriptorProto); proto.Unmarshal(serialized, file) == nil {
			file.Name = &name
			return parser.ResultWithoutAST(file), nil
		}
	}
	tree, err := parser.Parse(name, strings.NewReader(source), handler)
	if err != nil {
		return nil, err
	}
	entries := takeMapEntryOptions(tree)
	parsed, err := parser.ResultFromAST(tree, true, handler)
	if err != nil {
		return nil, err
	}
	eachMessage(parsed.FileDescriptorProto().ProtoReflect(), func(m protoreflect.Message) {
		if message, ok := m.Interface().(*descriptorpb.DescriptorProto); ok && entries[parsed.MessageNode(message)] {
			message.Options = &descriptorpb.MessageOptions{MapEntry: new(true)}
		}
		dropCustomOptions(m)
	})
	if len(entries) > 0 { // the linker accepts explicit map entries only in a descriptor
		return parser.ResultWithoutAST(parsed.FileDescriptorProto()), nil
	}
	return parsed, nil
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

// dropCustomOptions removes options such as (confluent.field_meta), which do not affect decoding.
func dropCustomOptions(m protoreflect.Message) {
	field := m.Descriptor().Fields().ByName("uninterpreted_option")
	if field == nil {
		return
	}
	list, kept := m.Mutable(field).List(), 0
	for i := range list.Len() {
		if option := list.Get(i).Message().Interface().(*descriptorpb.UninterpretedOption); !option.GetName()[0].GetIsExtension() {
			list.Set(kept, list.Get(i))
			kept++
		}
	}
	list.Truncate(kept)
}

// eachMessage visits a part of a descriptor, and then all parts within it.
func eachMessage(m protoreflect.Message, visit func(protoreflect.Message)) {
	visit(m)
	for field, value := range m.Range {
		switch {
		case field.Message() == nil:
		case field.IsList():
			for i := range value.List().Len() {
				eachMessage(value.List().Get(i).Message(), visit)
			}
		default:
			eachMessage(value.Message(), visit)
		}
	}
}
