package serde

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"math/big"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/chronik-stream/chronik/internal/schema/input"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

const (
	// confluentDecimal is the message that appears in JSON as a number.
	confluentDecimal = "confluent.type.Decimal"
	anyMessage       = "google.protobuf.Any"
)

// protoReader reads what protoWriter writes: Protobuf's JSON mapping, with numbers for decimals and an optional typeMember.
type protoReader struct {
	file  *protobuf.File
	types linker.Resolver
}

func newProtoReader(file *protobuf.File) protoReader {
	return protoReader{file, withWellKnown{withImports(file.Result).AsResolver()}}
}

// withImports returns a file with its direct and indirect imports. An Any or an extension can have a type from any of them.
func withImports(root linker.File) linker.Files {
	files, seen := linker.Files{root}, map[string]bool{}
	for next := 0; next < len(files); next++ {
		imports := files[next].Imports()
		for i := range imports.Len() {
			path := imports.Get(i).Path()
			if imported := files[next].FindImportByPath(path); imported != nil && !seen[path] {
				files, seen[path] = append(files, imported), true
			}
		}
	}
	return files
}

// withWellKnown also resolves the well-known types that a schema does not import, because an Any can hold them anyway.
type withWellKnown struct{ linker.Resolver }

func (r withWellKnown) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	kind, err := r.Resolver.FindMessageByURL(url)
	if err != nil && strings.Contains(url, "/google.protobuf.") {
		return protoregistry.GlobalTypes.FindMessageByURL(url)
	}
	return kind, err
}

// read returns the message that a document names, or else a message of the usual type.
func (r protoReader) read(document []byte, usual protoreflect.MessageDescriptor) (*dynamicpb.Message, error) {
	if named, form := r.namedSpecial(document); named != nil {
		return r.readStandard(form, named)
	}
	m, standardErr := r.readStandard(document, usual)
	if standardErr == nil {
		return m, nil
	}
	v, err := input.ParseJSON(document)
	if err != nil {
		return nil, standardErr
	}
	name := v.Get(typeMember).Text()
	if v.Get(typeMember) != nil && usual.Fields().ByJSONName(typeMember) != nil { // the field comes first, as it does without decimals
		withField := protoRewriter{types: r.types}
		withField.message(v, usual, false)
		m, err := r.readStandard(withField.out, usual)
		if withField.changed && (err == nil || name == "") {
			return m, err
		}
	}
	descriptor, rewriter := usual, protoRewriter{types: r.types}
	if name != "" {
		descriptor, rewriter.changed = findMessage(r.file, name), true
		if descriptor == nil || descriptor.IsMapEntry() {
			return nil, fmt.Errorf("the schema has no message %.200q", name)
		}
	}
	rewriter.message(v, descriptor, true)
	if !rewriter.changed { // the first error has the positions in the document
		return nil, standardErr
	}
	return r.readStandard(rewriter.out, descriptor)
}

func (r protoReader) readStandard(document []byte, descriptor protoreflect.MessageDescriptor) (_ *dynamicpb.Message, err error) {
	defer recoverRedefinition(&err)
	m := dynamicpb.NewMessage(descriptor)
	return m, protojson.UnmarshalOptions{Resolver: r.types, RecursionLimit: maxProtoDepth}.Unmarshal(document, m)
}

// protoRewriter converts a document to Protobuf's JSON mapping. It copies what it does not recognize, for protojson to
// accept or reject.
type protoRewriter struct {
	jsonWriter
	types   linker.Resolver
	changed bool
}

func (w *protoRewriter) message(v *input.Value, of protoreflect.MessageDescriptor, omitType bool) {
	if of != nil && of.FullName() == confluentDecimal && v.Kind() == input.Number && w.decimalMessage(v.Literal()) {
		return
	}
	if of != nil && of.FullName() == anyMessage {
		if packed, err := w.types.FindMessageByURL(v.Get(typeMember).Text()); err == nil {
			of = packed.Descriptor()
		}
	}
	if of == nil || v.Kind() != input.Object {
		w.out = v.Append(w.out, false)
		return
	}
	w.raw("{")
	for _, m := range v.Members() {
		if !omitType || m.Name != typeMember {
			w.key(m.Name)
			w.field(m.Value, w.fieldByName(of, m.Name))
		}
	}
	w.raw("}")
}

// fieldByName returns the field or the extension of a member, or nil.
func (w *protoRewriter) fieldByName(of protoreflect.MessageDescriptor, name string) protoreflect.FieldDescriptor {
	if strings.HasPrefix(name, "[") {
		if extension, err := w.types.FindExtensionByName(protoreflect.FullName(strings.Trim(name, "[]"))); err == nil {
			return extension.TypeDescriptor()
		}
	}
	return cmp.Or(of.Fields().ByJSONName(name), of.Fields().ByTextName(name))
}

func (w *protoRewriter) field(v *input.Value, field protoreflect.FieldDescriptor) {
	switch {
	case field == nil:
		w.out = v.Append(w.out, false)
	case field.IsMap() && v.Kind() == input.Object:
		w.raw("{")
		for _, m := range v.Members() {
			w.key(m.Name)
			w.message(m.Value, field.MapValue().Message(), false)
		}
		w.raw("}")
	case field.IsList() && v.Kind() == input.Array:
		w.raw("[")
		for _, item := range v.Items() {
			w.comma()
			w.message(item, field.Message(), false)
		}
		w.raw("]")
	default:
		w.message(v, field.Message(), false)
	}
}

// decimalMessage writes a number as Confluent's serializers do, with its digits as the precision. It reports false, and
// writes nothing, if the number is too long.
func (w *protoRewriter) decimalMessage(literal string) bool {
	unscaled, scale, err := parseDecimal(literal)
	if err != nil {
		return false
	}
	value, precision := base64.StdEncoding.EncodeToString(twosComplement(unscaled)), len(new(big.Int).Abs(unscaled).String())
	w.out = fmt.Appendf(w.out, `{"value":%q,"precision":%d,"scale":%d}`, value, precision, scale)
	w.changed = true
	return true
}
