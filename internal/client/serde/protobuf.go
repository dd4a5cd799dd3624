package serde

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// maxProtoDepth is the nesting that Protobuf's Java and C++ parsers accept.
const maxProtoDepth = 100

// compileProtobuf compiles a file for the named message. Without a name, a framed payload selects the message, and
// other payloads are of the first one.
func (s *Schema) compileProtobuf(message string, readImport func(string) (string, error)) error {
	file, err := protobuf.Compile(s.Name, s.Source, readImport)
	if err != nil {
		return err
	}
	chosen := findMessage(file, message)
	if chosen == nil {
		return fmt.Errorf("the schema has no message %s", cmp.Or(message, "type"))
	}
	d := protoDecoder{protoReader: newProtoReader(file), recordTypes: file.RecordTypes()}
	d.ambiguous = slices.ContainsFunc(d.recordTypes, protobuf.AmbiguousIndexes)
	s.Format = Protobuf
	s.decode = func(payload []byte, framed bool) (Payload, error) {
		if !framed {
			return d.decode(payload, chosen)
		}
		index, payload, err := protobuf.SplitIndexes(payload)
		switch {
		case err != nil:
			return Payload{}, err
		case message != "":
			return d.decode(payload, chosen)
		}
		return d.decodeIndexed(payload, index)
	}
	return nil
}

// findMessage returns the message with a full or package-relative name, the first one for "", or else nil.
func findMessage(file *protobuf.File, name string) protoreflect.MessageDescriptor {
	if name == "" {
		first, _ := file.Find(nil)
		return first
	}
	found := cmp.Or(file.FindDescriptorByName(protoreflect.FullName(name)),
		file.FindDescriptorByName(file.Package()+"."+protoreflect.FullName(name)))
	message, _ := found.(protoreflect.MessageDescriptor)
	return message
}

// protoDecoder decodes the messages of one schema.
type protoDecoder struct {
	protoReader
	recordTypes []protoreflect.MessageDescriptor
	ambiguous   bool // whether some indexes have several readings
}

// decodeIndexed decodes the message that indexes select. If they have several readings, the data decides.
func (d protoDecoder) decodeIndexed(payload []byte, index protobuf.Indexes) (Payload, error) {
	usual, err := d.file.Find(index)
	if err != nil {
		return Payload{}, err
	}
	best, err := d.decodeNamed(payload, usual)
	if !d.ambiguous {
		return best, err
	}
	bestType := usual
	for _, other := range d.file.Readings(index) {
		if other == usual {
			continue
		}
		p, otherErr := d.decodeNamed(payload, other)
		switch {
		case otherErr != nil:
		case err != nil, best.Warning != nil && p.Warning == nil:
			best, bestType, err = p, other, nil
		case p.Warning == nil:
			return Payload{}, fmt.Errorf("message index %v can mean %s or %s; name the message with --value-schema or --key-schema, "+
				"as in FILE.proto#MESSAGE", index, bestType.FullName(), other.FullName())
		}
	}
	return best, err
}

// decodeNamed adds typeMember if the output could also be encoded as another message of the file.
func (d protoDecoder) decodeNamed(payload []byte, descriptor protoreflect.MessageDescriptor) (Payload, error) {
	p, err := d.decode(payload, descriptor)
	if err == nil && hasSpecialForm(descriptor) {
		return d.name(p, descriptor), nil
	}
	if err != nil || p.Data[0] != '{' {
		return p, err
	}
	for _, other := range d.recordTypes {
		if other == descriptor || !mayFit(descriptor, other) {
			continue
		}
		if _, err := d.read(p.Data, other); err == nil {
			return d.name(p, descriptor), nil
		}
	}
	return p, nil
}

// name adds the name of its message to a payload.
func (d protoDecoder) name(p Payload, descriptor protoreflect.MessageDescriptor) Payload {
	switch {
	case hasSpecialForm(descriptor):
		p.Data = d.nameSpecial(p.Data, descriptor)
	case p.Data[0] == '{':
		p.Data, p.exact = withType(p.Data, descriptor), withType(p.exact, descriptor)
	}
	p.named = nil
	return p
}

// withType adds typeMember to an object, unless that is nil.
func withType(object []byte, descriptor protoreflect.MessageDescriptor) []byte {
	w := jsonWriter{out: object}
	if object != nil {
		w.insertType(0, string(descriptor.FullName()))
	}
	return w.out
}

// acceptsNull reports whether null is a value of a field, instead of its absence.
func acceptsNull(field protoreflect.FieldDescriptor) bool {
	return field.Message() != nil && field.Message().FullName() == "google.protobuf.Value" ||
		field.Enum() != nil && field.Enum().FullName() == "google.protobuf.NullValue"
}

// withNull adds an unset field to an object, unless that is nil.
func withNull(object []byte, field protoreflect.FieldDescriptor) []byte {
	if object == nil {
		return nil
	}
	w := jsonWriter{out: object[:len(object)-1]}
	w.key(field.TextName())
	w.raw("null}")
	return w.out
}

// mayFit is false if another message lacks a field that every output of a message has. It is far cheaper than reading the output.
func mayFit(m, other protoreflect.MessageDescriptor) bool {
	for i := range m.Fields().Len() {
		field := m.Fields().Get(i)
		name := field.TextName()
		if !field.HasPresence() && other.Fields().ByTextName(name) == nil && other.Fields().ByJSONName(name) == nil {
			return false
		}
	}
	return true
}

func (d protoDecoder) decode(payload []byte, descriptor protoreflect.MessageDescriptor) (Payload, error) {
	m := dynamicpb.NewMessage(descriptor)
	if err := d.unmarshal(payload, m); err != nil {
		return Payload{}, err
	}
	// Protobuf accepts a message of another type, and would show nothing but defaults.
	if len(payload) > 0 && len(m.GetUnknown()) == len(payload) {
		return Payload{}, fmt.Errorf("no field belongs to %s", descriptor.FullName())
	}
	w := protoWriter{protoDecoder: d}
	w.message(m)
	exact := protoWriter{protoDecoder: d, exact: true}
	if w.inexact {
		exact.message(m)
	}
	named := func(p Payload) Payload {
		if field := descriptor.Fields().ByJSONName(typeMember); field != nil && field.HasPresence() && !m.Has(field) && !acceptsNull(field) {
			p.Data, p.exact = withNull(p.Data, field), withNull(p.exact, field) // or the encoder would take the name for its value
		}
		return d.name(p, descriptor)
	}
	return Payload{Data: w.out, Warning: w.warning, exact: exact.out, named: named}, nil
}

func (d protoDecoder) merge(data []byte, m protoreflect.Message) (err error) {
	defer func() { // the library panics if a map entry repeats its key with another wire type
		if cause := recover(); cause != nil {
			err = fmt.Errorf("invalid %s: %v", m.Descriptor().FullName(), cause)
		}
	}()
	return proto.UnmarshalOptions{Merge: true, AllowPartial: true, Resolver: d.types, RecursionLimit: maxDepth}.Unmarshal(data, m.Interface())
}

// unmarshal fills an empty message. It fails only if data is not a sequence of fields.
func (d protoDecoder) unmarshal(data []byte, m protoreflect.Message) error {
	if d.merge(data, m) == nil {
		return nil
	}
	fields, err := splitFields(data)
	proto.Reset(m.Interface())
	d.salvage(fields, m, 0)
	return err
}

// salvage merges fields one by one, and keeps the invalid ones as unknown fields.
func (d protoDecoder) salvage(fields []wireField, m protoreflect.Message, depth int) {
	for _, f := range fields {
		field := m.Descriptor().Fields().ByNumber(f.number)
		if field != nil && field.Kind() == protoreflect.MessageKind && !field.IsMap() && f.kind == protowire.BytesType && depth < maxProtoDepth {
			if nested, err := splitFields(f.value); err == nil {
				child := m.Mutable(field)
				if field.IsList() {
					child = child.List().AppendMutable()
				}
				d.salvage(nested, child.Message(), depth+1)
				continue
			}
		}
		// A failed merge can leave part of a value behind, so the first one is a trial.
		if d.merge(f.encoded, m.New()) != nil || d.merge(f.encoded, m) != nil {
			m.SetUnknown(append(m.GetUnknown(), f.encoded...))
		}
	}
}

// wireField is one occurrence of a field.
type wireField struct {
	number  protowire.Number
	kind    protowire.Type
	encoded []byte
	value   []byte // without the tag and the length
}

func splitFields(data []byte) (fields []wireField, _ error) {
	for len(data) > 0 {
		number, kind, size := protowire.ConsumeField(data)
		if size < 0 {
			return nil, protowire.ParseError(size)
		}
		_, _, tagSize := protowire.ConsumeTag(data)
		f := wireField{number, kind, slices.Clip(data[:size]), data[tagSize:size]}
		if kind == protowire.BytesType {
			f.value, _ = protowire.ConsumeBytes(f.value)
		}
		fields, data = append(fields, f), data[size:]
	}
	return fields, nil
}
