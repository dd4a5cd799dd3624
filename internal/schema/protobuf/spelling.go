package protobuf

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

var (
	// typeUse finds the type of a field, of the values of a map, and of a request or a response.
	typeUse   = regexp.MustCompile(`([\w.]+)[\s>]+\w+\s*=\s*\d|(?:\brpc\s+\w+|\breturns)\s*\(\s*(?:stream\s+)?([\w.]+)`)
	optionUse = regexp.MustCompile(`\boption\s+(\w+)\s*=`)
	// unnamed matches the scalar types, and the words that precede a name and a number without being a type.
	unnamed = regexp.MustCompile(`^(?:[su]?int(?:32|64)|s?fixed(?:32|64)|float|double|bool|string|bytes|group|option)$`)
)

// spelling is what the canonical text omits, although other registries assign a separate ID for it.
type spelling struct {
	types   []string // sorted, without duplicates
	options []string // the standard options of the file, in their order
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
	return s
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
			return slices.Equal(got.types, want.types) && slices.Equal(got.options, want.options)
		}
	}
	order := func(a, b string) int { return cmp.Compare(placeOfFileOption(a), placeOfFileOption(b)) }
	if normalized {
		order = strings.Compare
	}
	isRelative := func(name string) bool { return !strings.HasPrefix(name, ".") }
	return func(stored string) bool {
		got := spellingOf(stored)
		return !slices.ContainsFunc(got.types, isRelative) && slices.IsSortedFunc(got.options, order)
	}
}
