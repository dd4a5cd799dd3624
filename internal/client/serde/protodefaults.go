package serde

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Confluent accepts a default in a proto3 field without presence. Go omits a zero there, and readers would get the default.

func hasImplicitDefault(field protoreflect.FieldDescriptor) bool {
	return field.HasDefault() && !field.HasPresence()
}

// reachImplicitDefault reports whether the messages, or the types of their fields, have such a field.
func reachImplicitDefault(seen map[protoreflect.FullName]bool, messages ...protoreflect.MessageDescriptor) bool {
	return slices.ContainsFunc(messages, func(m protoreflect.MessageDescriptor) bool {
		if m == nil || seen[m.FullName()] {
			return false
		}
		seen[m.FullName()] = true
		for i := range m.Fields().Len() {
			if field := m.Fields().Get(i); hasImplicitDefault(field) || reachImplicitDefault(seen, field.Message()) {
				return true
			}
		}
		return false
	})
}

// keepZeros repeats the zeros of those fields as unknown fields, which Go always writes.
func keepZeros(root protoreflect.Message) error {
	return protorange.Range(root, func(path protopath.Values) error {
		m, isMessage := path.Index(-1).Value.Interface().(protoreflect.Message)
		if !isMessage {
			return nil
		}
		fields := m.Descriptor().Fields()
		for i := range fields.Len() {
			if field := fields.Get(i); hasImplicitDefault(field) && !m.Has(field) && !m.Get(field).Equal(field.Default()) {
				m.SetUnknown(appendZero(m.GetUnknown(), field))
			}
		}
		return nil
	})
}

func appendZero(to []byte, field protoreflect.FieldDescriptor) []byte {
	switch number := field.Number(); field.Kind() {
	case protoreflect.StringKind, protoreflect.BytesKind:
		return protowire.AppendBytes(protowire.AppendTag(to, number, protowire.BytesType), nil)
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.AppendFixed32(protowire.AppendTag(to, number, protowire.Fixed32Type), 0)
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.AppendFixed64(protowire.AppendTag(to, number, protowire.Fixed64Type), 0)
	default:
		return protowire.AppendVarint(protowire.AppendTag(to, number, protowire.VarintType), 0)
	}
}
