package protobuf

import (
	"bytes"
	"errors"
	"regexp"
	"strings"

	"google.golang.org/protobuf/types/descriptorpb"
)

// Java accepts a hyphen in a package, and Kafka Connect derives packages from names that often have one. The parser sees
// hyphenEscape instead.
const hyphenEscape = "_HYPHEN__"

// tokens matches the strings, comments, numbers and names of a text.
var tokens = regexp.MustCompile(`"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|//.*|/\*(?s:.*?)\*/|\d[\w.]*|[A-Za-z_][\w.-]*`)

func escapeHyphens(text string) string {
	return tokens.ReplaceAllStringFunc(text, func(token string) string {
		if strings.ContainsAny(token[:1], `"'/`) {
			return token
		}
		return strings.ReplaceAll(token, "-", hyphenEscape)
	})
}

// restoreHyphens undoes escapeHyphens wherever a package can appear.
func restoreHyphens(file *descriptorpb.FileDescriptorProto) error {
	restore := func(names ...*string) {
		for _, name := range names {
			if name != nil {
				*name = strings.ReplaceAll(*name, hyphenEscape, "-")
			}
		}
	}
	restore(file.Package)
	eachPart(file, func(f *descriptorpb.FieldDescriptorProto) { restore(f.TypeName, f.Extendee) })
	eachPart(file, func(m *descriptorpb.MethodDescriptorProto) { restore(m.InputType, m.OutputType) })
	eachPart(file, func(part *descriptorpb.UninterpretedOption_NamePart) { restore(part.NamePart) })
	if bytes.Contains(marshal(file), []byte(hyphenEscape)) {
		return errors.New("only the name of a package can contain a hyphen")
	}
	return nil
}
