package protobuf

import (
	"regexp"
	"slices"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

var (
	plainInteger = regexp.MustCompile(`^-?\d+$`)
	plainNumber  = regexp.MustCompile(`^-?\d+(?:\.\d+)?$`)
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
