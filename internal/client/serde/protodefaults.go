package serde

import (
	"math"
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

// applyDefaults makes Go write those fields as Java does. It clears a value that equals the default, and repeats any other zero as an
// unknown field, which Go always writes.
func applyDefaults(root protoreflect.Message) error {
	return protorange.Range(root, func(path protopath.Values) error {
		m, isMessage := path.Index(-1).Value.Interface().(protoreflect.Message)
		if !isMessage {
			return nil
		}
		fields := m.Descriptor().Fields()
		for i := range fields.Len() {
			switch field := fields.Get(i); {
			case !hasImplicitDefault(field):
			case equalsDefault(m.Get(field), field):
				m.Clear(field)
			case !m.Has(field):
				m.SetUnknown(appendZero(m.GetUnknown(), field))
			}
		}
		return nil
	})
}

// equalsDefault distinguishes the signs of a floating-point zero, as Java does.
func equalsDefault(value protoreflect.Value, field protoreflect.FieldDescriptor) bool {
	isFloat := field.Kind() == protoreflect.FloatKind || field.Kind() == protoreflect.DoubleKind
	if isFloat && value.Float() == 0 && math.Signbit(value.Float()) != math.Signbit(field.Default().Float()) {
		return false
	}
	return value.Equal(field.Default())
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
