package serde

import (
	"cmp"
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/input"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// protobufEncoding reads the JSON that the decoder writes.
func protobufEncoding(text string, used []schema.Dependency, message string) (appendFunc, error) {
	file, err := protobuf.Compile("schema", text, protobuf.Imports(used))
	if err != nil {
		return nil, err
	}
	descriptor := findMessage(file, message)
	if descriptor == nil || descriptor.IsMapEntry() {
		return nil, client.Invalidf("the schema has no message %s", cmp.Or(message, "type"))
	}
	reader := newProtoReader(file)
	contested := map[string]bool{}
	addContestedNames(contested, map[protoreflect.FullName]bool{}, file.RecordTypes()...)
	hasDefaults := reachImplicitDefault(map[protoreflect.FullName]bool{}, file.RecordTypes()...)
	return func(to, document []byte) ([]byte, error) {
		if err := rejectLoneSurrogate(document); err != nil {
			return nil, err
		}
		m, err := reader.read(document, descriptor)
		if err != nil {
			return nil, reader.suggestMessage(document, err)
		}
		if err := cmp.Or(rejectMembers(document, contested), reader.rejectTypeAsField(document, m)); err != nil {
			return nil, err
		}
		if message != "" && m.Descriptor() != descriptor {
			return nil, fmt.Errorf("its %s is %s, but %s is selected", typeMember, m.Descriptor().FullName(), descriptor.FullName())
		}
		if protobuf.AmbiguousIndexes(m.Descriptor()) {
			return nil, fmt.Errorf("%s follows a map in this version, so some clients would read it as another message; "+
				`follow "Replace an ambiguous version" in docs/applications/protobuf.md`, m.Descriptor().FullName())
		}
		if hasDefaults {
			if err := applyDefaults(m); err != nil {
				return nil, err
			}
		}
		// Equal keys must have equal bytes, or they would go to different partitions.
		data, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
		if err == nil {
			err = reader.matchJava(data, m.Descriptor())
		}
		if err != nil {
			return nil, err
		}
		return append(file.AppendIndexes(to, m.Descriptor()), data...), nil
	}, nil
}

// suggestMessage extends the error for a document that fits another message of the file.
func (r protoReader) suggestMessage(document []byte, problem error) error {
	for _, other := range r.file.RecordTypes() {
		if _, err := r.readStandard(document, other); err == nil {
			return fmt.Errorf("%w; the value fits %s, so select that message, or add the member %q: %q, as consume --type-names does",
				problem, other.FullName(), typeMember, other.FullName())
		}
	}
	return problem
}

// rejectTypeAsField returns an error if a document names a message as the decoder does, but m has that name as the value of a field.
// Schemas for JSON-LD give a field the JSON name typeMember.
func (r protoReader) rejectTypeAsField(document []byte, m protoreflect.Message) error {
	field := m.Descriptor().Fields().ByJSONName(typeMember)
	if field == nil || !m.Has(field) {
		return nil
	}
	v, err := input.ParseJSON(document)
	if err != nil {
		return err
	}
	name := protoreflect.FullName(v.Get(typeMember).Text())
	if _, isMessage := r.file.FindDescriptorByName(name).(protoreflect.MessageDescriptor); !isMessage || v.Get(field.TextName()) != nil {
		return nil
	}
	return fmt.Errorf("the member %q is ambiguous, because it names the message %s and is the JSON name of a field; "+
		"rename it to %q, or remove it and select that message", typeMember, name, field.TextName())
}

// addContestedNames adds the names that belong to one field and are the JSON name of another, in all messages that some messages
// can contain. The decoder writes the former, and the JSON mapping prefers the latter.
func addContestedNames(names map[string]bool, seen map[protoreflect.FullName]bool, messages ...protoreflect.MessageDescriptor) {
	for _, m := range messages {
		if m == nil || seen[m.FullName()] {
			continue
		}
		seen[m.FullName()] = true
		for i := range m.Fields().Len() {
			field := m.Fields().Get(i)
			if other := m.Fields().ByJSONName(field.TextName()); other != nil && other != field {
				names[field.TextName()] = true
			}
			addContestedNames(names, seen, field.Message())
		}
	}
}

// rejectMembers returns an error if an object in a document has a contested name.
func rejectMembers(document []byte, contested map[string]bool) error {
	if len(contested) == 0 {
		return nil
	}
	root, err := input.ParseJSON(document)
	if err != nil {
		return err
	}
	for pending := []*input.Value{root}; len(pending) > 0; pending = pending[1:] {
		pending = append(pending, pending[0].Items()...)
		for _, m := range pending[0].Members() {
			if contested[m.Name] {
				return fmt.Errorf("%q is ambiguous, because it is the name of one field and the JSON name of another; "+
					"give one of them another json_name", m.Name)
			}
			pending = append(pending, m.Value)
		}
	}
	return nil
}
