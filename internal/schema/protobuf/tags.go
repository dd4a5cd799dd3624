package protobuf

import (
	"regexp"
	"strings"

	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

var (
	stringOrTags = regexp.MustCompile(stringPattern + `|\btags\s*:\s*(\[(?:` + stringPattern + `|[^"\]])*\]|` + stringPattern + `)`)
	quoted       = regexp.MustCompile(stringPattern)
)

// EachTag visits the tags in Confluent's options, with the full name of their field or type.
func (s *Schema) EachTag(visit func(name, tag string)) {
	_ = walk.DescriptorProtos(s.file.FileDescriptorProto(), func(name protoreflect.FullName, part proto.Message) error { // never fails
		m := part.ProtoReflect()
		for _, tag := range tagsOf(m.Get(m.Descriptor().Fields().ByName("options")).Message()) {
			visit(string(name), tag)
		}
		return nil
	})
}

func tagsOf(options protoreflect.Message) (tags []string) {
	for option, value := range options.Range {
		if !option.IsExtension() || option.ParentFile().Path() != metaFile || option.Message() == nil {
			continue
		}
		if f := option.Message().Fields().ByName("tags"); f != nil && f.IsList() {
			list := value.Message().Get(f).List()
			for i := range list.Len() {
				tags = append(tags, list.Get(i).String())
			}
		}
	}
	for _, option := range options.Interface().(withUninterpreted).GetUninterpretedOption() { // the file lacks the import
		name := option.GetName()
		if first := strings.TrimPrefix(name[0].GetNamePart(), "."); !strings.HasPrefix(first, "confluent.") {
			continue
		}
		if name[len(name)-1].GetNamePart() == "tags" {
			if option.StringValue != nil {
				tags = append(tags, string(option.StringValue))
			}
			tags = appendQuoted(tags, option.GetIdentifierValue()) // a list, which only Confluent's dialect has
		}
		for _, match := range stringOrTags.FindAllStringSubmatch(option.GetAggregateValue(), -1) {
			tags = appendQuoted(tags, match[1])
		}
	}
	return tags
}

func appendQuoted(tags []string, list string) []string {
	for _, tag := range quoted.FindAllString(list, -1) {
		tags = append(tags, strings.Trim(tag, `"`))
	}
	return tags
}
