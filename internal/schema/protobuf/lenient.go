package protobuf

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// tolerated identifies the rules of protoc that do not affect the encoding, and that neither Confluent's registry nor its
// Java client enforces. The compiler's errors have no types, so these are parts of their texts.
var tolerated = []string{
	"was already imported",
	"unknown extension", "invalid extension", "cannot be defined more than once",
	"both have the same numeric value", "allow_alias is true but", "first value of enum have", "first value of open enum",
	"cannot use closed enum", "camel-case name", "JSON name",
	"ranges overlap", "overlaps reserved range", "which is in reserved range", "which is in extension range",
	"is using a reserved name", "is already reserved", "is not a valid identifier", "is in disallowed reserved range",
	"default values are not allowed in proto3", "default value is not allowed on fields with implicit presence",
	"extension ranges are not allowed in proto3", "extend blocks in proto3",
	"extension fields cannot be 'required'", "extension with tag", "oneof must contain at least one field",
	"can specify a jstype", "option can only be used", "optimize_for=LITE_RUNTIME",
	"may only be used with editions", "extend sections must define at least one extension",
}

// handler returns an error handler for one stage of the compiler. Check the result of that stage with fatal.
func (c *compiler) handler() *reporter.Handler {
	return reporter.NewHandler(reporter.NewReporter(func(err reporter.ErrorWithPos) error {
		text := err.Unwrap().Error()
		if c.lenient && slices.ContainsFunc(tolerated, func(part string) bool { return strings.Contains(text, part) }) {
			return nil
		}
		return err
	}, nil))
}

// fatal reports whether a stage has failed with an error that its handler does not tolerate.
func fatal(err error) bool { return err != nil && !errors.Is(err, reporter.ErrInvalidSource) }

// linkLeniently leaves the options that it cannot interpret in the descriptor, so that they are printed again.
func (c *compiler) linkLeniently(parsed parser.Result, imports linker.Files) (linker.Result, error) {
	file := parsed.FileDescriptorProto()
	repairMapEntries(file)
	qualifyShadowedTypes(file, imports)
	restoreNames := scopeNames(file)
	linked, err := linker.Link(parsed, imports, &c.symbols, c.handler())
	restoreNames()
	if linked == nil || fatal(err) {
		return nil, c.blameMissingImport(file, err)
	}
	// The interpreter rejects features outside of editions, but leaves an unknown option alone.
	const hiddenFeatures = "features?"
	if file.Edition == nil {
		renameOptions(file, "features", hiddenFeatures)
	}
	err = interpretValidOptions(linked)
	renameOptions(file, hiddenFeatures, "features")
	if file.Edition != nil {
		eachPart(file, dropUnknownLanguageFeatures)
	}
	if err == nil {
		err = checkUninterpreted(file)
	}
	if err == nil {
		err = linked.ValidateOptions(c.handler(), &c.symbols)
	}
	if fatal(err) {
		return nil, err
	}
	prepareDefaults(linked)
	eachPart(file, sortUninterpreted)
	return linked, nil
}

// dropUnknownLanguageFeatures removes options such as features.(pb.java).utf8_validation, whose files need no reference. They do not
// affect the encoding, and Java cannot parse them.
func dropUnknownLanguageFeatures(part withUninterpreted) {
	kept := slices.DeleteFunc(slices.Clone(part.GetUninterpretedOption()), func(option *descriptorpb.UninterpretedOption) bool {
		return optionName(option) == "features" && len(option.GetName()) > 1 && option.GetName()[1].GetIsExtension()
	})
	options := part.ProtoReflect()
	options.Clear(uninterpretedField(options))
	appendUninterpreted(options, kept)
}

func renameOptions(file *descriptorpb.FileDescriptorProto, from, to string) {
	eachPart(file, func(option *descriptorpb.UninterpretedOption) {
		if optionName(option) == from {
			option.Name[0].NamePart = &to
		}
	})
}

func (c *compiler) blameMissingImport(file *descriptorpb.FileDescriptorProto, err error) error {
	var causes []string
	for _, name := range file.GetDependency() {
		if cause := c.missing[name]; cause != nil {
			causes = append(causes, importError(name, cause).Error())
		}
	}
	if len(causes) == 0 || !strings.Contains(err.Error(), "unknown ") {
		return err
	}
	return fmt.Errorf("%w; %s", err, strings.Join(causes, "; "))
}

// scopeNames renames enum values and oneofs until the returned function is called. In Java, an enum is the scope of its values,
// and a oneof may have the name of a field. For protoc, all of them share the scope of their parent.
func scopeNames(file *descriptorpb.FileDescriptorProto) (restore func()) {
	original := map[*string]string{}
	rename := func(name *string, scope string) {
		if name != nil {
			original[name] = *name
			*name = scope + "/" + *name
		}
	}
	eachPart(file, func(e *descriptorpb.EnumDescriptorProto) {
		for _, value := range e.GetValue() {
			rename(value.Name, e.GetName())
		}
	})
	eachPart(file, func(oneof *descriptorpb.OneofDescriptorProto) { rename(oneof.Name, "") })
	return func() {
		for name, text := range original {
			*name = text
		}
	}
}

// repairMapEntries gives declared entries the names that protoc derives from their fields; Java derives others. An entry that
// does not belong to exactly one field of its parent becomes a plain message, which has the same encoding.
func repairMapEntries(file *descriptorpb.FileDescriptorProto) {
	for _, m := range file.GetMessageType() {
		if isEntry(m) {
			m.Options.MapEntry = nil
		}
	}
	eachPart(file, func(m *descriptorpb.DescriptorProto) {
		users := map[string][]*descriptorpb.FieldDescriptorProto{}
		for _, f := range m.GetField() {
			name := f.GetTypeName()[strings.LastIndex(f.GetTypeName(), ".")+1:]
			users[name] = append(users[name], f)
		}
		for _, entry := range m.GetNestedType() {
			switch fields := users[entry.GetName()]; {
			case !isEntry(entry), hasSoleOwner(entry, fields):
			case len(fields) == 1 && fields[0].GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REPEATED:
				entry.Name, fields[0].TypeName = new(entryName(fields[0])), new(entryName(fields[0]))
			default:
				entry.Options.MapEntry = nil
			}
		}
	})
}

// hasSoleOwner reports whether an entry is named after a field whose type no other field has. The others may use a message with
// the same name in another scope.
func hasSoleOwner(entry *descriptorpb.DescriptorProto, fields []*descriptorpb.FieldDescriptorProto) bool {
	i := slices.IndexFunc(fields, func(f *descriptorpb.FieldDescriptorProto) bool { return entryName(f) == entry.GetName() })
	return i >= 0 && !slices.ContainsFunc(fields, func(f *descriptorpb.FieldDescriptorProto) bool {
		return f != fields[i] && f.GetTypeName() == fields[i].GetTypeName()
	})
}

func entryName(f *descriptorpb.FieldDescriptorProto) string {
	return defaultJSONName("_"+f.GetName()) + "Entry"
}

// checkUninterpreted rejects the invalid options that keep a client from decoding records.
func checkUninterpreted(file *descriptorpb.FileDescriptorProto) (err error) {
	eachPart(file, func(option *descriptorpb.UninterpretedOption) {
		if file.Edition != nil && optionName(option) == "features" {
			err = errors.New("the option features has an unknown name or an invalid value")
		}
	})
	eachPart(file, func(f *descriptorpb.FieldDescriptorProto) {
		for _, option := range f.GetOptions().GetUninterpretedOption() {
			if optionName(option) == "default" && file.GetSyntax() != "proto3" && !javaReadsDefault(f, string(option.GetStringValue())) {
				err = fmt.Errorf("the default of field %s is not a value of its type", f.GetName())
			}
		}
	})
	return err
}

// javaReadsDefault reports whether Java accepts a default that protoc rejects. Java ignores whether a value has quotes.
func javaReadsDefault(f *descriptorpb.FieldDescriptorProto, quoted string) bool {
	switch f.GetType() {
	case descriptorpb.FieldDescriptorProto_TYPE_STRING, descriptorpb.FieldDescriptorProto_TYPE_BYTES, descriptorpb.FieldDescriptorProto_TYPE_BOOL:
		return true
	case descriptorpb.FieldDescriptorProto_TYPE_ENUM:
		return quoted != ""
	}
	_, err := strconv.ParseFloat(quoted, 64)
	return err == nil
}

// optionName returns the first part of an option's name.
func optionName(option *descriptorpb.UninterpretedOption) string {
	return option.GetName()[0].GetNamePart()
}

// withUninterpreted is any of the option messages of descriptor.proto.
type withUninterpreted interface {
	protoreflect.ProtoMessage
	GetUninterpretedOption() []*descriptorpb.UninterpretedOption
}

func sortUninterpreted(options withUninterpreted) {
	slices.SortStableFunc(options.GetUninterpretedOption(), func(a, b *descriptorpb.UninterpretedOption) int {
		return strings.Compare(optionName(a), optionName(b))
	})
}

func eachOptions(file *descriptorpb.FileDescriptorProto, visit func(protoreflect.Message)) {
	eachPart(file, func(options withUninterpreted) { visit(options.ProtoReflect()) })
}

func uninterpretedField(options protoreflect.Message) protoreflect.FieldDescriptor {
	return options.Descriptor().Fields().ByName("uninterpreted_option")
}

// literalFields prints the fields of an option's message value. Their punctuation is optional, and Confluent changes it.
func literalFields(tree *ast.FileNode, literal ast.ValueNode) string {
	var fields []string
	for _, f := range literal.Value().([]*ast.MessageFieldNode) {
		fields = append(fields, f.Name.Value()+": "+literalValue(tree, f.Val))
	}
	return strings.Join(fields, ", ")
}

func literalValue(tree *ast.FileNode, node ast.ValueNode) string {
	switch value := node.Value().(type) {
	case []*ast.MessageFieldNode:
		return "{ " + literalFields(tree, node) + " }"
	case []ast.ValueNode:
		var elements []string
		for _, element := range value {
			elements = append(elements, literalValue(tree, element))
		}
		return "[" + strings.Join(elements, ", ") + "]"
	case string:
		return strconv.Quote(value)
	}
	return tree.NodeInfo(node).RawText()
}

// dropImports removes repeated imports, and those that have no file.
func dropImports(file *descriptorpb.FileDescriptorProto, missing map[string]error) {
	all, public, weak := file.Dependency, file.PublicDependency, file.WeakDependency
	file.Dependency, file.PublicDependency, file.WeakDependency = nil, nil, nil
	seen := map[string]bool{}
	for i, name := range all {
		if missing[name] != nil || seen[name] {
			continue
		}
		index := int32(len(file.Dependency))
		file.Dependency, seen[name] = append(file.Dependency, name), true
		if slices.Contains(public, int32(i)) {
			file.PublicDependency = append(file.PublicDependency, index)
		}
		if slices.Contains(weak, int32(i)) {
			file.WeakDependency = append(file.WeakDependency, index)
		}
	}
}
