package protobuf

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/bufbuild/protocompile/linker"
	"github.com/jhump/protoreflect/v2/protoprint"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// The numbers of the fields of descriptor.proto that lead to an element.
const (
	fileImports, fileMessages, fileEnums              = 3, 4, 5
	messageFields, messageNested, messageEnums        = 2, 3, 4
	messageExtensions, messageRanges, messageReserved = 5, 9, 10
	enumValues, enumRanges, enumReserved              = 2, 4, 5
)

// format prints a file. The printer orders elements by their source locations, so format supplies locations that depend only
// on the descriptor. Elements without one keep the order of the descriptor.
func format(file *File, sorted bool) (_ string, err error) {
	defer func() { // the printer panics on descriptors that no compiler produces
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%v", cause)
		}
	}()
	o := &order{SourceLocations: file.SourceLocations(), lines: map[string]int{}, sorted: sorted}
	if imports := file.Imports(); sorted {
		placeBy(o, nil, fileImports, imports.Len(), func(i int) string { return imports.Get(i).Path() })
	}
	o.types(nil, fileMessages, file.Messages(), fileEnums, file.Enums())
	var text boundedText
	if file.skipsEntries {
		text.text.WriteString(skipsEntriesComment)
	}
	printer := protoprint.Printer{Compact: true, ForceFullyQualifiedNames: true, OmitComments: protoprint.CommentsAll}
	err = printer.PrintProtoFile(orderedFile{file.Result, o}, &text)
	return spellForJava(spellNegativeZeros(trimExtensionDots(text.String()))), err
}

// trimExtensionDots changes [.name] to [name] outside of strings. The printer qualifies an extension in an option's value
// like any other name, but the grammar allows no leading dot there.
func trimExtensionDots(text string) string {
	out, quoted := make([]byte, 0, len(text)), false
	for i := 0; i < len(text); i++ {
		switch out = append(out, text[i]); {
		case text[i] == '"':
			quoted = !quoted
		case text[i] == '\\' && i+1 < len(text):
			i++
			out = append(out, text[i])
		case !quoted && strings.HasPrefix(text[i:], "[."):
			i++
		}
	}
	return string(out)
}

var (
	stringOrExponent = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\de\+`)
	stringOrDefault  = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\bdefault = -[\w.]+`)
	stringEscape     = regexp.MustCompile(`\\(?:u[[:xdigit:]]{4}|U[[:xdigit:]]{8}|.)`)
)

// SameText reports whether two canonical texts differ at most in what Served or release 0.4.0 spells in another way.
func SameText(a, b string) bool {
	return a == b || replaceDefault(Served(a), "-0.0", "0") == replaceDefault(Served(b), "-0.0", "0")
}

// spellNegativeZeros changes a default of -0 to -0.0, because some parsers read the former as an integer, which has no sign.
func spellNegativeZeros(text string) string { return replaceDefault(text, "-0", "-0.0") }

// replaceDefault replaces a number as the default of a field in a printed text.
func replaceDefault(text, old, replacement string) string {
	const prefix = "default = "
	if !strings.Contains(text, prefix+old) {
		return text
	}
	return stringOrDefault.ReplaceAllStringFunc(text, func(token string) string {
		if token == prefix+old {
			return prefix + replacement
		}
		return token
	})
}

// spellForJava replaces the literals that Java's parser misreads. It reads the escape \u00A0 as the text u00A0, and rejects the
// plus sign of an exponent.
func spellForJava(text string) string {
	if !strings.Contains(text, `\u`) && !strings.Contains(text, `\U`) && !strings.Contains(text, "e+") {
		return text
	}
	return stringOrExponent.ReplaceAllStringFunc(text, func(token string) string {
		if token[0] != '"' {
			return strings.TrimSuffix(token, "+")
		}
		return stringEscape.ReplaceAllStringFunc(token, func(escape string) string {
			code, err := strconv.ParseInt(escape[2:], 16, 32)
			if err != nil || code < utf8.RuneSelf {
				return escape
			}
			return string(rune(code))
		})
	})
}

// boundedText stops the printer when full names have made a text far larger than any that is accepted.
type boundedText struct{ text strings.Builder }

func (b *boundedText) String() string { return b.text.String() }

func (b *boundedText) Write(p []byte) (int, error) {
	const maxSize = 4 << 20
	if b.text.Len()+len(p) > maxSize {
		return 0, input.Exceeded("the text is larger than %d bytes", maxSize)
	}
	return b.text.Write(p)
}

type orderedFile struct {
	linker.Result
	order *order
}

func (f orderedFile) ParentFile() protoreflect.FileDescriptor       { return f }
func (f orderedFile) SourceLocations() protoreflect.SourceLocations { return f.order }

// Edition is how the printer finds the edition, which protoreflect.FileDescriptor does not expose.
func (f orderedFile) Edition() int32 { return int32(f.FileDescriptorProto().GetEdition()) }

// order assigns a line to each element that it places.
type order struct {
	protoreflect.SourceLocations // empty
	lines                        map[string]int
	sorted                       bool
}

func (o *order) ByPath(path protoreflect.SourcePath) protoreflect.SourceLocation {
	if line, ok := o.lines[pathKey(path)]; ok {
		return protoreflect.SourceLocation{Path: slices.Clone(path), StartLine: line, EndLine: line}
	}
	return protoreflect.SourceLocation{}
}

func pathKey(path protoreflect.SourcePath) string {
	key := make([]byte, 0, 64)
	for _, n := range path {
		key = binary.AppendVarint(key, int64(n))
	}
	return string(key)
}

func child(parent protoreflect.SourcePath, list int32, index int) protoreflect.SourcePath {
	return append(slices.Clip(parent), list, int32(index))
}

func (o *order) place(parent protoreflect.SourcePath, list int32, index int) {
	o.lines[pathKey(child(parent, list, index))] = len(o.lines) + 1
}

func placeBy[K cmp.Ordered](o *order, parent protoreflect.SourcePath, list int32, length int, key func(int) K) {
	for _, i := range sortedIndexes(length, key) {
		o.place(parent, list, i)
	}
}

func sortedIndexes[K cmp.Ordered](length int, key func(int) K) []int {
	indexes := make([]int, length)
	for i := range indexes {
		indexes[i] = i
	}
	slices.SortStableFunc(indexes, func(a, b int) int { return cmp.Compare(key(a), key(b)) })
	return indexes
}

func (o *order) types(parent protoreflect.SourcePath, messageList int32, messages protoreflect.MessageDescriptors, enumList int32, enums protoreflect.EnumDescriptors) {
	for i := range messages.Len() {
		o.message(child(parent, messageList, i), messages.Get(i))
	}
	for i := 0; o.sorted && i < enums.Len(); i++ {
		o.enum(child(parent, enumList, i), enums.Get(i))
	}
}

// message places fields and nested messages. A map or a group declares a nested message where the field is, so a message
// that precedes one of those must precede the field to keep its index.
func (o *order) message(path protoreflect.SourcePath, m protoreflect.MessageDescriptor) {
	fields, nested := m.Fields(), m.Messages()
	implicit, hasGroup := map[protoreflect.MessageDescriptor]bool{}, map[protoreflect.OneofDescriptor]bool{}
	for i := range fields.Len() {
		if f := fields.Get(i); declaresMessage(f) {
			implicit[f.Message()] = true
			hasGroup[f.ContainingOneof()] = f.ContainingOneof() != nil
		}
	}
	next := 0
	for _, i := range o.fieldOrder(fields) {
		f := fields.Get(i)
		if declaresMessage(f) || hasGroup[f.ContainingOneof()] { // a oneof is printed at its first member
			for ; next < nested.Len() && !implicit[nested.Get(next)]; next++ {
				o.place(path, messageNested, next)
			}
		}
		if declaresMessage(f) {
			next++
		}
		o.place(path, messageFields, i)
	}
	if o.sorted {
		extensions, ranges, names := m.ExtensionRanges(), m.ReservedRanges(), m.ReservedNames()
		placeBy(o, path, messageRanges, ranges.Len(), func(i int) protoreflect.FieldNumber { return ranges.Get(i)[0] })
		placeBy(o, path, messageReserved, names.Len(), names.Get)
		placeBy(o, path, messageExtensions, extensions.Len(), func(i int) protoreflect.FieldNumber { return extensions.Get(i)[0] })
	}
	o.types(path, messageNested, nested, messageEnums, m.Enums())
}

func declaresMessage(f protoreflect.FieldDescriptor) bool {
	return f.IsMap() || f.Kind() == protoreflect.GroupKind && f.Syntax() == protoreflect.Proto2
}

// fieldOrder returns the indexes of fields. The printer moves the members of a oneof to its first member.
func (o *order) fieldOrder(fields protoreflect.FieldDescriptors) []int {
	return sortedIndexes(fields.Len(), func(i int) int {
		if o.sorted {
			return int(fields.Get(i).Number())
		}
		return i
	})
}

// enum sorts an enum. Its first value stays first, because it is the default.
func (o *order) enum(path protoreflect.SourcePath, e protoreflect.EnumDescriptor) {
	values, ranges, names := e.Values(), e.ReservedRanges(), e.ReservedNames()
	placeBy(o, path, enumValues, values.Len(), func(i int) int64 {
		if i == 0 {
			return -1 << 32
		}
		return int64(values.Get(i).Number())
	})
	placeBy(o, path, enumRanges, ranges.Len(), func(i int) protoreflect.EnumNumber { return ranges.Get(i)[0] })
	placeBy(o, path, enumReserved, names.Len(), names.Get)
}
