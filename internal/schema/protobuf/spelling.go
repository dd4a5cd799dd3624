package protobuf

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

var (
	// typeUse finds the type of a field, of the values of a map, and of a request or a response.
	typeUse   = regexp.MustCompile(`([\w.]+)[\s>]+\w+\s*=\s*\d|(?:\brpc\s+\w+|\breturns)\s*\(\s*(?:stream\s+)?([\w.]+)`)
	optionUse = regexp.MustCompile(`\boption\s+(\w+)\s*=`)
	// fieldOptionUse finds an option in brackets, and what precedes it. The members of an aggregate value have no equals sign.
	fieldOptionUse = regexp.MustCompile(`([\[,])\s*(?:\(\s*\.?([\w.]+)\s*\)|(\w+))[\w.()]*\s*=`)
	proto2Use      = regexp.MustCompile(`\bsyntax\s*=\s*["']proto2["']`)
	// unnamed matches the scalar types, and the words that precede a name and a number without being a type.
	unnamed = regexp.MustCompile(`^(?:[su]?int(?:32|64)|s?fixed(?:32|64)|float|double|bool|string|bytes|group|option)$`)
)

// spelling is what the canonical text omits, although other registries assign a separate ID for it.
type spelling struct {
	types   []string // sorted, without duplicates
	options []string // the standard options of the file, in their order
	// fieldOptions has the option names of each field or enum value that has several, in their order.
	fieldOptions [][]string
}

// fieldOptionsOfDescriptors is the order in which Confluent prints the options of a descriptor's field. Custom options follow.
var fieldOptionsOfDescriptors = []string{
	"ctype", "packed", "jstype", "deprecated", "debug_redact", "retention", "targets", "edition_defaults", "features", "feature_support",
}

func spellingOf(text string) (s spelling) {
	code := tokens.ReplaceAllStringFunc(text, func(token string) string {
		if isString(token) || isComment(token) {
			return " "
		}
		return token
	})
	for _, match := range typeUse.FindAllStringSubmatch(code, -1) {
		if name := cmp.Or(match[1], match[2]); !unnamed.MatchString(name) {
			s.types = append(s.types, name)
		}
	}
	slices.Sort(s.types)
	s.types = slices.Compact(s.types)
	for _, match := range optionUse.FindAllStringSubmatch(code, -1) {
		if name := match[1]; name != "deprecated" && placeOfFileOption(name) >= 0 { // other elements have that option too
			s.options = append(s.options, name)
		}
	}
	s.fieldOptions = fieldOptionsOf(code)
	return s
}

// fieldOptionsOf omits the two options that Confluent always prints last.
func fieldOptionsOf(code string) (lists [][]string) {
	for _, match := range fieldOptionUse.FindAllStringSubmatch(code, -1) {
		if match[1] == "[" || len(lists) == 0 {
			lists = append(lists, nil)
		}
		if name := cmp.Or(match[2], match[3]); name != "default" && name != "json_name" {
			lists[len(lists)-1] = append(lists[len(lists)-1], name)
		}
	}
	return slices.DeleteFunc(lists, func(names []string) bool { return len(names) < 2 })
}

func placeOfFieldOption(name string) int {
	if place := slices.Index(fieldOptionsOfDescriptors, name); place >= 0 {
		return place
	}
	return len(fieldOptionsOfDescriptors)
}

// placeOfFileOption returns the position of an option in descriptor.proto, or -1.
func placeOfFileOption(name string) int {
	if field := new(descriptorpb.FileOptions).ProtoReflect().Descriptor().Fields().ByName(protoreflect.Name(name)); field != nil {
		return field.Index()
	}
	return -1
}

// SpelledAs returns a function that reports whether another registry would spell a request as in a stored text. Confluent keeps
// the type names and the order of the options of a text. It qualifies all type names of a descriptor, and in normalization.
func SpelledAs(sent string, normalized bool) func(stored string) bool {
	if _, isDescriptor := asDescriptor(sent); !isDescriptor && !normalized {
		want := spellingOf(sent)
		return func(stored string) bool {
			got := spellingOf(stored)
			return slices.Equal(got.types, want.types) && slices.Equal(got.options, want.options) &&
				slices.EqualFunc(got.fieldOptions, want.fieldOptions, slices.Equal)
		}
	}
	order := func(a, b string) int { return cmp.Compare(placeOfFileOption(a), placeOfFileOption(b)) }
	fieldOrder := func(a, b string) int { return cmp.Compare(placeOfFieldOption(a), placeOfFieldOption(b)) }
	if normalized {
		order, fieldOrder = strings.Compare, strings.Compare
	}
	isUnsorted := func(names []string) bool { return !slices.IsSortedFunc(names, fieldOrder) }
	isRelative := func(name string) bool { return !strings.HasPrefix(name, ".") }
	return func(stored string) bool {
		got := spellingOf(stored)
		return !slices.ContainsFunc(got.types, isRelative) && slices.IsSortedFunc(got.options, order) &&
			!slices.ContainsFunc(got.fieldOptions, isUnsorted)
	}
}

// DeclaresProto2 reports whether a text or a descriptor names that syntax. Descriptors usually omit it, so Confluent prints them without
// it, and assigns another ID than to the file.
func DeclaresProto2(sent string) bool {
	if serialized, isDescriptor := asDescriptor(sent); isDescriptor {
		file := new(descriptorpb.FileDescriptorProto)
		return proto.Unmarshal(serialized, file) == nil && file.GetSyntax() == "proto2"
	}
	return proto2Use.MatchString(sent)
}
