package serde

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// matchJava rewrites a valid encoding in place to the bytes that Java, Python and C++ write, because partitioning and compaction
// compare the bytes of keys. Go writes extensions first and oneofs last instead of by number, and its NaN has other bits.
func (r protoReader) matchJava(data []byte, of protoreflect.MessageDescriptor) {
	fields, _ := splitFields(data) // the encoder has written them
	var packed protoreflect.MessageDescriptor
	for _, f := range fields {
		switch field := r.fieldByNumber(of, f.number); {
		case field == nil:
		case field.Message() != nil && f.kind == protowire.StartGroupType:
			content, _ := protowire.ConsumeGroup(f.number, f.value)
			r.matchJava(content, field.Message())
		case field.Message() != nil:
			r.matchJava(f.value, field.Message())
		case field.Kind() == protoreflect.DoubleKind:
			replaceNaNs(f.value)
		case of.FullName() != anyMessage:
		case field.Name() == "type_url":
			if kind, err := r.types.FindMessageByURL(string(f.value)); err == nil {
				packed = kind.Descriptor()
			}
		case packed != nil:
			r.matchJava(f.value, packed)
		}
	}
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
