package schema

import (
	"regexp"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema/avro"
	"github.com/chronik-stream/chronik/internal/schema/input"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// TopLevelFields returns the names that Confluent compares with the reserved fields: those of an Avro record, of the
// properties of a JSON schema, or of the fields of all top-level Protobuf messages outside of oneofs.
func (s *Schema) TopLevelFields() (names []string) {
	switch p := s.parsed.(type) {
	case *avro.Schema:
		for _, field := range p.Root().Fields {
			names = append(names, field.Name)
		}
	case *protobuf.Schema:
		messages := p.File().Messages()
		for i := range messages.Len() {
			fields := messages.Get(i).Fields()
			for j := range fields.Len() {
				if oneof := fields.Get(j).ContainingOneof(); oneof == nil || oneof.IsSynthetic() {
					names = append(names, string(fields.Get(j).Name()))
				}
			}
		}
	default:
		document, _ := input.ParseJSON([]byte(s.Text())) // Parse has accepted it
		for _, property := range document.Get("properties").Members() {
			names = append(names, property.Name)
		}
	}
	return names
}

var avroName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// InvalidAvroName returns a name, or a part of a namespace, that Avro's specification does not allow.
func (s *Schema) InvalidAvroName() (name string, found bool) {
	for _, t := range s.avroTypes() {
		names := slices.Concat(strings.Split(t.FullName(), "."), t.Symbols)
		for _, alias := range t.Aliases() { // Java does not check their namespaces, or the aliases of fields
			names = append(names, alias[strings.LastIndexByte(alias, '.')+1:])
		}
		for _, field := range t.Fields {
			names = append(names, field.Name)
		}
		for _, name := range names {
			if !avroName.MatchString(name) {
				return name, true
			}
		}
	}
	return "", false
}

// InvalidAvroDefault returns the name of a field whose default Java's parser rejects, with or without its validation of defaults.
func (s *Schema) InvalidAvroDefault(validate bool) (field string, found bool) {
	var check avro.DefaultCheck
	for _, t := range s.avroTypes() {
		for _, field := range t.Fields {
			if !field.ParsesInJava() || validate && !check.Valid(field) {
				return t.Name + "." + field.Name, true
			}
		}
	}
	return "", false
}

// avroTypes returns each type that an Avro schema uses, and nothing for another format.
func (s *Schema) avroTypes() (types []*avro.Type) {
	p, isAvro := s.parsed.(*avro.Schema)
	if !isAvro {
		return nil
	}
	seen := map[*avro.Type]bool{}
	for pending := []*avro.Type{p.Root()}; len(pending) > 0; pending = pending[1:] {
		t := pending[0]
		if t == nil || seen[t] {
			continue
		}
		seen[t], types = true, append(types, t)
		pending = append(append(pending, t.Element), t.Branches...)
		for _, field := range t.Fields {
			pending = append(pending, field.Type)
		}
	}
	return types
}
