package serde

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// matchJava rewrites a valid encoding in place to the bytes that Java, Python and C++ write, because partitioning and compaction
// compare the bytes of keys. Go writes extensions first and oneofs last instead of by number, and its NaN has other bits.
// It rejects the enum values that only Go accepts.
func (r protoReader) matchJava(data []byte, of protoreflect.MessageDescriptor) (err error) {
	fields, _ := splitFields(data) // the encoder has written them
	var packed protoreflect.MessageDescriptor
	for _, f := range fields {
		switch field := r.fieldByNumber(of, f.number); {
		case field == nil:
		case field.Message() != nil && f.kind == protowire.StartGroupType:
			content, _ := protowire.ConsumeGroup(f.number, f.value)
			err = r.matchJava(content, field.Message())
		case field.Message() != nil:
			err = r.matchJava(f.value, field.Message())
		case field.Kind() == protoreflect.DoubleKind:
			replaceNaNs(f.value)
		case field.Enum() != nil && field.Enum().IsClosed():
			err = checkClosedEnum(f.value, field.Enum())
		case of.FullName() != anyMessage:
		case field.Name() == "type_url":
			if kind, err := r.types.FindMessageByURL(string(f.value)); err == nil {
				packed = kind.Descriptor()
			}
		case packed != nil:
			err = r.matchJava(f.value, packed)
		}
		if err != nil {
			return err
		}
	}
	sortFields(data, fields)
	return nil
}

// sortFields orders the fields of an encoding by number, in place.
func sortFields(data []byte, fields []wireField) {
	byNumber := func(a, b wireField) int { return cmp.Compare(a.number, b.number) }
	if slices.IsSortedFunc(fields, byNumber) {
		return
	}
	slices.SortStableFunc(fields, byNumber)
	sorted := make([]byte, 0, len(data))
	for _, f := range fields {
		sorted = append(sorted, f.encoded...)
	}
	copy(data, sorted)
}

// fieldByNumber returns a field or an extension of a message, or nil.
func (r protoReader) fieldByNumber(of protoreflect.MessageDescriptor, number protowire.Number) protoreflect.FieldDescriptor {
	if field := of.Fields().ByNumber(number); field != nil {
		return field
	}
	if extension, err := r.types.FindExtensionByNumber(of.FullName(), number); err == nil {
		return extension.TypeDescriptor()
	}
	return nil
}

func replaceNaNs(doubles []byte) {
	for ; len(doubles) >= 8; doubles = doubles[8:] {
		if math.IsNaN(math.Float64frombits(binary.LittleEndian.Uint64(doubles))) {
			binary.LittleEndian.PutUint64(doubles, javaNaN)
		}
	}
}

// checkClosedEnum rejects an undeclared number, in place of which readers would get the field's default.
func checkClosedEnum(varints []byte, enum protoreflect.EnumDescriptor) error {
	for n, size := protowire.ConsumeVarint(varints); size > 0; n, size = protowire.ConsumeVarint(varints) {
		if number := protoreflect.EnumNumber(n); enum.Values().ByNumber(number) == nil {
			return fmt.Errorf("enum %s has no value %d", enum.FullName(), number)
		}
		varints = varints[size:]
	}
	return nil
}
