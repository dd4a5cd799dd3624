package serde

import (
	"bytes"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

var specialNames = []protoreflect.Name{
	"Any", "Duration", "FieldMask", "Timestamp", "Struct", "Value", "ListValue", "BoolValue", "BytesValue", "StringValue",
	"DoubleValue", "FloatValue", "Int32Value", "Int64Value", "UInt32Value", "UInt64Value",
}

// hasSpecialForm reports whether the JSON mapping of a type is not the object of its fields. As in protojson, the name decides,
// because the file can be the schema of a record, or a copy under another path.
func hasSpecialForm(m protoreflect.MessageDescriptor) bool {
	return m.FullName().Parent() == "google.protobuf" && slices.Contains(specialNames, m.Name())
}

// recoverRedefinition turns the panic of protojson for a well-known name with other fields into an error.
func recoverRedefinition(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("the schema redefines a type of google.protobuf: %v", cause)
	}
}

func marshalSpecial(m protoreflect.Message) (_ []byte, err error) {
	defer recoverRedefinition(&err)
	return protojson.Marshal(m.Interface())
}

// nameSpecial names the type of a record with a special form, unless the encoder selects that type anyway. The form has no
// place for typeMember, so it becomes the member "value", as in an Any.
func (r protoReader) nameSpecial(form []byte, descriptor protoreflect.MessageDescriptor) []byte {
	if named, _ := r.namedSpecial(form); named == nil && descriptor == findMessage(r.file, "") {
		return form
	}
	return fmt.Appendf(nil, `{%q:%q,"value":%s}`, typeMember, descriptor.FullName(), form)
}

// namedSpecial reverses nameSpecial. It returns nil for a document that names no such type.
func (r protoReader) namedSpecial(document []byte) (_ protoreflect.MessageDescriptor, form []byte) {
	if r.file.Package() != "google.protobuf" || !bytes.Contains(document, []byte(typeMember)) {
		return nil, nil
	}
	v, err := input.ParseJSON(document)
	if err != nil || len(v.Members()) != 2 || v.Get("value") == nil || v.Get(typeMember).Text() == "" {
		return nil, nil
	}
	named := findMessage(r.file, v.Get(typeMember).Text())
	if named == nil || !hasSpecialForm(named) {
		return nil, nil
	}
	return named, v.Get("value").Append(nil, false)
}
