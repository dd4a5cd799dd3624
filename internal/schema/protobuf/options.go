package protobuf

import (
	"slices"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// interpretValidOptions interprets each option either completely or not at all. The interpreter also applies the valid fields
// of an option that it leaves uninterpreted, so each print would add a copy of them. A second pass therefore interprets the
// custom options again, without the invalid ones.
func interpretValidOptions(linked linker.Result) error {
	type list = []*descriptorpb.UninterpretedOption
	declared, invalid := map[withUninterpreted]list{}, map[withUninterpreted]list{}
	eachPart(linked.FileDescriptorProto(), func(part withUninterpreted) { declared[part] = slices.Clone(part.GetUninterpretedOption()) })
	if _, err := options.InterpretOptionsLenient(linked); err != nil {
		return err
	}
	for part, all := range declared {
		if len(part.GetUninterpretedOption()) == 0 {
			continue
		}
		invalid[part] = part.GetUninterpretedOption()
		isInvalid := map[*descriptorpb.UninterpretedOption]bool{}
		for _, option := range invalid[part] {
			isInvalid[option] = true
		}
		clearCustomOptions(part.ProtoReflect())
		appendUninterpreted(part.ProtoReflect(), slices.DeleteFunc(all, func(option *descriptorpb.UninterpretedOption) bool {
			return isInvalid[option] || !option.GetName()[0].GetIsExtension()
		}))
	}
	_, err := options.InterpretOptionsLenient(linked)
	for part, remaining := range invalid {
		appendUninterpreted(part.ProtoReflect(), remaining)
	}
	return err
}

// clearCustomOptions also removes the options that are not interpreted.
func clearCustomOptions(part protoreflect.Message) {
	part.Clear(uninterpretedField(part))
	for option := range part.Range {
		if option.IsExtension() {
			part.Clear(option)
		}
	}
}

func appendUninterpreted(part protoreflect.Message, added []*descriptorpb.UninterpretedOption) {
	for _, option := range added {
		part.Mutable(uninterpretedField(part)).List().Append(protoreflect.ValueOfMessage(option.ProtoReflect()))
	}
}
