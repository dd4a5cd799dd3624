package protobuf

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

var (
	plainInteger = regexp.MustCompile(`^-?(?:\d+|0x[[:xdigit:]]+)$`)
	plainNumber  = regexp.MustCompile(`^(?:-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?|-?inf|nan)$`)
	// highByteDefault matches a bytes field up to the end of a default that has an escaped byte above 127.
	highByteDefault = regexp.MustCompile(`\bbytes \w+ = \d+ \[(?:\s*ctype = \w+,)?\s*default = "(?:[^"\\]|\\.)*\\[23][0-7]{2}(?:[^"\\]|\\.)*"`)
)

// prepareDefaults lets the printer write the defaults that only Java accepts, and spell them as Java does.
func prepareDefaults(linked linker.Result) {
	_ = walk.DescriptorProtos(linked.FileDescriptorProto(), func(name protoreflect.FullName, part proto.Message) error { // never fails
		f, isField := part.(*descriptorpb.FieldDescriptorProto)
		own, found := linked.FindDescriptorByName(name).(field)
		if !isField || !found {
			return nil
		}
		options := f.GetOptions().GetUninterpretedOption()
		switch i := slices.IndexFunc(options, isDefault); {
		case i >= 0:
			correctQuotes(options[i], own)
		case own.Syntax() == protoreflect.Proto3 && own.HasDefault() && !own.HasPresence():
			addDefaultOption(f, own)
		}
		return nil
	})
}

func isDefault(option *descriptorpb.UninterpretedOption) bool {
	return optionName(option) == "default" && !option.GetName()[0].GetIsExtension()
}

// correctQuotes gives a default the quotes that its type needs. Java does so too, and then looks up that text.
func correctQuotes(option *descriptorpb.UninterpretedOption, f field) {
	quoted, valid := string(option.GetStringValue()), false
	switch f.Kind() {
	case protoreflect.StringKind:
		if name := option.GetIdentifierValue(); nameToken.MatchString(name) {
			option.StringValue, option.IdentifierValue = []byte(name), nil
		}
	case protoreflect.BytesKind, protoreflect.MessageKind, protoreflect.GroupKind:
	case protoreflect.BoolKind:
		quoted = strings.ToLower(cmp.Or(option.GetIdentifierValue(), quoted)) // Java ignores the case
		valid = quoted == "true" || quoted == "false"
	case protoreflect.EnumKind:
		valid = f.Enum().Values().ByName(protoreflect.Name(quoted)) != nil
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		valid = plainNumber.MatchString(quoted)
	default:
		valid = plainInteger.MatchString(quoted)
	}
	if valid && !f.IsList() {
		option.IdentifierValue, option.StringValue = &quoted, nil // the printer writes an identifier verbatim
	}
}

// quoteNumericDefaults is correctQuotes for a number as the default of a string. Java keeps its spelling, which only the tree has.
func quoteNumericDefaults(tree *ast.FileNode) {
	_ = ast.Walk(tree, &ast.SimpleVisitor{DoVisitFieldNode: func(field *ast.FieldNode) error { // never fails
		if field.FldType.AsIdentifier() != "string" || field.Label.Repeated {
			return nil
		}
		for _, option := range field.Options.GetElements() {
			switch option.Val.Value().(type) {
			case uint64, int64, float64:
				if option.Name.Parts[0].Value() == "default" {
					option.Val = ast.NewStringLiteralNode(tree.NodeInfo(option.Val).RawText(), option.Val.Start())
				}
			}
		}
		return nil
	}})
}

// MayHaveHighByteDefault is false only if WithBytesDefaultsForJava changes nothing in a canonical text. It spares parsing that text.
func MayHaveHighByteDefault(text string) bool {
	return strings.Contains(text, `default = "`) && highByteDefault.MatchString(text)
}

// WithBytesDefaultsForJava escapes each default of a bytes field again that is not ASCII. Java removes the escapes twice, and would
// encode such a byte as a character. Other clients misread the result. It is ASCII, so it stays the same if Java registers it.
func (s *Schema) WithBytesDefaultsForJava() *Schema {
	text := highByteDefault.ReplaceAllStringFunc(s.text, func(declaration string) string {
		start, literal, _ := strings.Cut(declaration, `default = "`)
		return start + `default = "` + strings.NewReplacer(`\"`, `\"`, `\`, `\\`).Replace(strings.ReplaceAll(literal, `\\`, `\134`))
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

// addDefaultOption repeats the default of a field without presence as an option, because the printer omits it. Java does not
// write a value that equals this default, so its readers need it.
func addDefaultOption(f *descriptorpb.FieldDescriptorProto, own field) {
	option := &descriptorpb.UninterpretedOption{
		Name: []*descriptorpb.UninterpretedOption_NamePart{{NamePart: new("default"), IsExtension: new(false)}},
	}
	switch own.Kind() {
	case protoreflect.StringKind:
		option.StringValue = append([]byte{}, f.GetDefaultValue()...)
	case protoreflect.BytesKind:
		option.StringValue = append([]byte{}, own.Default().Bytes()...)
	default:
		option.IdentifierValue = new(f.GetDefaultValue())
	}
	if f.Options == nil {
		f.Options = &descriptorpb.FieldOptions{}
	}
	f.Options.UninterpretedOption = append(f.Options.UninterpretedOption, option)
}
