package protobuf

import (
	"fmt"
	"math/bits"
	"unicode/utf8"

	"github.com/bufbuild/protocompile/protoutil"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

var errTooDeep = input.Exceeded("the data is nested more than %d levels deep", maxNesting)

// Validate returns an error unless data is a message of the type that indexes select. Fields that the type does not declare
// are valid, as in every Protobuf parser. A declared field with another wire type is not, because parsers would lose it.
func (s *Schema) Validate(indexes Indexes, data []byte) error {
	usual, err := s.file.Find(indexes)
	if err != nil {
		return err
	}
	all := s.layouts()
	if _, err = all[usual.FullName()].check(data, 0, 0); err == nil {
		return nil
	}
	for _, other := range s.file.Readings(indexes) {
		if other == usual {
			continue
		}
		if _, otherErr := all[other.FullName()].check(data, 0, 0); otherErr == nil {
			return nil
		}
	}
	return err
}

// layout is what validation needs to know about a message type. Descriptors are too slow to consult for each field.
type layout struct {
	name     protoreflect.FullName
	fields   map[protowire.Number]*fieldLayout
	required []*fieldLayout
}

type fieldLayout struct {
	name     protoreflect.FullName
	wire     protowire.Type
	packable bool
	group    bool // may be encoded as a group
	text     bool // must be UTF-8
	required int  // the index into layout.required, or -1
	message  *layout
}

type layouts map[protoreflect.FullName]*layout

func (s *Schema) newLayouts() layouts {
	all := layouts{}
	if s.lenient { // only then can a proto2 file have features
		if file, err := Compile(fileName, s.text, s.read); err == nil {
			all.addAll(file.Messages())
		}
	}
	all.addAll(s.file.Messages())
	return all
}

func (all layouts) addAll(messages protoreflect.MessageDescriptors) {
	for i := range messages.Len() {
		all.add(messages.Get(i))
		all.addAll(messages.Get(i).Messages())
	}
}

func (all layouts) add(m protoreflect.MessageDescriptor) *layout {
	if m == nil {
		return nil
	}
	if known := all[m.FullName()]; known != nil {
		return known
	}
	l := &layout{name: m.FullName(), fields: map[protowire.Number]*fieldLayout{}}
	all[l.name] = l
	for i := range m.Fields().Len() {
		d := m.Fields().Get(i)
		f := &fieldLayout{name: d.FullName(), wire: wireType(d.Kind()), required: -1, message: all.add(d.Message())}
		f.packable = d.IsList() && f.wire != protowire.BytesType && f.wire != protowire.StartGroupType
		f.group = f.wire == protowire.StartGroupType || mayBeGroup(d)
		f.text = d.Kind() == protoreflect.StringKind && verifiesUTF8(d)
		if d.Cardinality() == protoreflect.Required {
			f.required, l.required = len(l.required), append(l.required, f)
		}
		l.fields[d.Number()] = f
	}
	return l
}

// verifiesUTF8 resolves a feature, which proto2 and proto3 imply.
func verifiesUTF8(f field) bool {
	feature := new(descriptorpb.FeatureSet).ProtoReflect().Descriptor().Fields().ByName("utf8_validation")
	value, err := protoutil.ResolveFeature(f, feature)
	return err == nil && value.Enum() == descriptorpb.FeatureSet_VERIFY.Number()
}

func wireType(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	}
	return protowire.VarintType
}

// check validates a message, or the group with a field number, and returns the data after it.
func (l *layout) check(data []byte, group protowire.Number, depth int) (rest []byte, err error) {
	if depth > maxNesting {
		return nil, errTooDeep
	}
	seen := make([]uint64, 1) // the required fields
	if len(l.required) > 64 {
		seen = make([]uint64, len(l.required)/64+1)
	}
	for len(data) > 0 || group != 0 {
		number, wire, n := protowire.ConsumeTag(data)
		if n < 0 || !number.IsValid() {
			return nil, fmt.Errorf("message %s has a truncated or invalid tag", l.name)
		}
		if data = data[n:]; wire == protowire.EndGroupType && number == group {
			break
		}
		f := l.fields[number]
		if f == nil {
			if n = protowire.ConsumeFieldValue(number, wire, data); n < 0 {
				return nil, fmt.Errorf("message %s has a truncated or invalid unknown field", l.name)
			}
			data = data[n:]
			continue
		}
		if data, err = f.check(data, number, wire, depth); err != nil {
			return nil, err
		}
		if f.required >= 0 {
			seen[f.required/64] |= 1 << (f.required % 64)
		}
	}
	for i, word := range seen {
		if missing := 64*i + bits.TrailingZeros64(^word); word != 1<<64-1 && missing < len(l.required) {
			return nil, fmt.Errorf("required field %s is missing", l.required[missing].name)
		}
	}
	return data, nil
}

func (f *fieldLayout) check(data []byte, number protowire.Number, wire protowire.Type, depth int) (rest []byte, err error) {
	var value []byte
	var n int
	switch {
	case wire == protowire.StartGroupType && f.group:
		return f.message.check(data, number, depth+1)
	case wire != f.wire && (wire != protowire.BytesType || !f.packable):
		return nil, fmt.Errorf("field %s has wire type %d instead of %d", f.name, wire, f.wire)
	case wire == protowire.BytesType:
		value, n = protowire.ConsumeBytes(data)
	default:
		n = protowire.ConsumeFieldValue(number, wire, data)
	}
	switch {
	case n < 0 || f.packable && !packed(value, f.wire):
		return nil, fmt.Errorf("field %s is truncated or invalid", f.name)
	case f.text && !utf8.Valid(value):
		return nil, fmt.Errorf("field %s is not valid UTF-8", f.name)
	case f.message != nil:
		_, err = f.message.check(value, 0, depth+1)
	}
	return data[n:], err
}

// packed reports whether data is a sequence of values of a wire type.
func packed(data []byte, wire protowire.Type) bool {
	for len(data) > 0 {
		n := protowire.ConsumeFieldValue(0, wire, data)
		if n < 0 {
			return false
		}
		data = data[n:]
	}
	return true
}
