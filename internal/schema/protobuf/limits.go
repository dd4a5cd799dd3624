package protobuf

import (
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

const (
	// maxNesting bounds schemas and data. Protobuf's Java and C++ parsers have the same limit for data.
	maxNesting = 100
	// maxName bounds the full name of a type, which the compiler repeats for each of its members.
	maxName = 1000
	// maxMembers bounds the fields of a message and the values of an enum, because the compiler searches them linearly.
	maxMembers = 10_000
	// maxMissingImports bounds the imports without a reference, because the compiler searches all imports for each name.
	maxMissingImports = 100
)

var errNesting = input.Exceeded("the schema is nested more than %d levels deep", maxNesting)

// checkText bounds the nesting of a text before it is parsed. The parts of an option's name also nest.
func checkText(text string) error {
	depth, parts := 0, 0
	for i := 0; i < len(text); i++ {
		switch b := text[i]; b {
		case '{', '[', '<':
			depth++
		case '}', ']', '>':
			depth, parts = max(0, depth-1), 0
		case '.':
			parts++
		case ';', ',', '=', ':':
			parts = 0
		case '"', '\'':
			for i++; i < len(text) && text[i] != b && text[i] != '\n'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case '/':
			i += commentLength(text[i:])
		}
		if depth+parts > maxNesting {
			return errNesting
		}
	}
	return nil
}

// commentLength returns the index of the last byte of a comment that starts a text, or 0.
func commentLength(text string) int {
	var end string
	switch {
	case strings.HasPrefix(text, "//"):
		end = "\n"
	case strings.HasPrefix(text, "/*"):
		end = "*/"
	default:
		return 0
	}
	if i := strings.Index(text[2:], end); i >= 0 {
		return 1 + i + len(end)
	}
	return len(text)
}

// nestedBeyond reports whether data can be read as messages that nest more deeply than levels. It needs no schema, so it
// also covers custom options.
func nestedBeyond(data []byte, levels int) bool {
	for len(data) > 0 && levels >= 0 {
		number, kind, n := protowire.ConsumeTag(data)
		if n < 0 {
			return false
		}
		data, n = data[n:], 0
		switch kind {
		case protowire.StartGroupType:
			levels--
		case protowire.EndGroupType:
			levels = min(levels+1, maxNesting)
		case protowire.BytesType:
			var nested []byte
			if nested, n = protowire.ConsumeBytes(data); n > 0 && nestedBeyond(nested, levels-1) {
				return true
			}
		default:
			n = protowire.ConsumeFieldValue(number, kind, data)
		}
		if n < 0 {
			return false
		}
		data = data[n:]
	}
	return levels < 0
}

// checkNames bounds the length of full names, and the members of each type.
func checkNames(file *descriptorpb.FileDescriptorProto) error {
	ok := len(file.GetPackage()) <= maxName && typesFit(len(file.GetPackage()), file.GetMessageType(), file.GetEnumType())
	for _, service := range file.GetService() {
		ok = ok && len(file.GetPackage())+len(service.GetName()) < maxName
	}
	if !ok {
		return input.Exceeded("a type has a full name of more than %d bytes, or more than %d members", maxName, maxMembers)
	}
	return nil
}

func typesFit(prefix int, messages []*descriptorpb.DescriptorProto, enums []*descriptorpb.EnumDescriptorProto) bool {
	for _, e := range enums {
		if prefix+len(e.GetName()) >= maxName || len(e.GetValue())+len(e.GetReservedRange()) > maxMembers {
			return false
		}
	}
	for _, m := range messages {
		length := prefix + 1 + len(m.GetName())
		members := len(m.GetField()) + len(m.GetNestedType()) + len(m.GetReservedRange()) + len(m.GetExtensionRange())
		if length > maxName || members > maxMembers || !typesFit(length, m.GetNestedType(), m.GetEnumType()) {
			return false
		}
	}
	return true
}
