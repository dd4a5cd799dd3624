package serde

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/avro"
	"github.com/chronik-stream/chronik/internal/schema/input"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// fieldSet has the field names of a type. The value is true if the decoder always writes that field. It is nil for a map.
type fieldSet map[string]bool

// accepts reports whether all members of an object are fields.
func (f fieldSet) accepts(object *input.Value) bool {
	return f == nil || !slices.ContainsFunc(object.Members(), func(m input.Member) bool {
		_, isField := f[m.Name]
		return !isField
	})
}

// canBePrintedAs reports whether the decoder can write a value with exactly the members of an object.
func (f fieldSet) canBePrintedAs(object *input.Value) bool {
	for name, always := range f {
		if always && object.Get(name) == nil {
			return false
		}
	}
	return f.accepts(object)
}

// has reports whether a type has the fields of another type, or only those that the decoder always writes.
func (f fieldSet) has(other fieldSet, onlyAlways bool) bool {
	for name, always := range other {
		if _, isField := f[name]; f != nil && !isField && (always || !onlyAlways) {
			return false
		}
	}
	return true
}

// typeChoice has, by name, the types among which an object selects: the branches of an Avro union, or the messages of a file.
type typeChoice map[string]fieldSet

func avroChoice(union *avro.Type) typeChoice {
	c := typeChoice{}
	for _, branch := range union.Branches {
		switch branch.Kind {
		case avro.Map:
			c[branch.FullName()] = nil
		case avro.Record:
			c[branch.Name] = fieldSet{}
			for _, f := range branch.Fields {
				c[branch.Name][f.Name] = true
			}
		}
	}
	return c
}

func protobufChoice(file *protobuf.File) typeChoice {
	c := typeChoice{}
	for _, m := range file.RecordTypes() {
		fields := fieldSet{}
		for i := range m.Fields().Len() {
			field := m.Fields().Get(i)
			fields[field.TextName()] = !field.HasPresence()
		}
		c[string(m.FullName())] = fields
	}
	return c
}

// choicesOf returns none for a schema that does not compile, because the decoder prints no records of it.
func choicesOf(s subjects.Schema, used []schema.Dependency) (choices []typeChoice) {
	switch schema.Type(s.Type) {
	case schema.Protobuf:
		if file, err := protobuf.Compile("schema", s.Text, protobuf.Imports(used)); err == nil {
			return []typeChoice{protobufChoice(file)}
		}
	case schema.Avro:
		if parsed, err := avro.ParseLax(s.Text, used); err == nil {
			return appendAvroChoices(nil, parsed.Root(), map[*avro.Type]bool{})
		}
	}
	return nil
}

func appendAvroChoices(to []typeChoice, of *avro.Type, seen map[*avro.Type]bool) []typeChoice {
	if of == nil || seen[of] {
		return to
	}
	seen[of] = true
	if c := avroChoice(of); len(c) > 0 {
		to = append(to, c)
	}
	for _, branch := range of.Branches {
		to = appendAvroChoices(to, branch, seen)
	}
	for _, f := range of.Fields {
		to = appendAvroChoices(to, f.Type, seen)
	}
	return appendAvroChoices(to, of.Element, seen)
}

// history has the choices of a subject's other versions. The decoder omits typeMember if an object fits only one type of
// the version that wrote it, so the same object can select another type in the encoder's version.
type history []pastChoice

type pastChoice struct {
	version int
	types   typeChoice
}

// loadHistory sends no request if a version leaves no choice.
func loadHistory(ctx context.Context, registry *subjects.Client, subject string, v subjects.Version, used []schema.Dependency) (history, error) {
	if !slices.ContainsFunc(choicesOf(v.Schema, used), func(c typeChoice) bool { return len(c) > 1 }) {
		return nil, nil
	}
	entries, err := registry.History(ctx, subject, true)
	if err != nil {
		return nil, err
	}
	entries = slices.DeleteFunc(entries, func(e subjects.Entry) bool { return e.ID == v.ID || e.Type != v.Type })
	loaded, err := subjects.Each(ctx, entries, func(ctx context.Context, e subjects.Entry) (h history, _ error) {
		used, _, err := dependencies(ctx, registry, e.Version)
		if failed, ok := errors.AsType[requestError](err); ok && subjects.IsTemporary(failed.error) {
			return nil, err
		}
		for _, c := range choicesOf(e.Schema, used) {
			h = append(h, pastChoice{e.Number, c})
		}
		return h, nil
	})
	return slices.Concat(loaded...), err
}

// rival is a type of another version whose objects can be mistaken for the selected type.
type rival struct {
	pastChoice
	name string
}

// rivals are those of one selected type.
type rivals struct {
	selected string
	list     []rival
}

// rivalsOf is independent of the objects, and usually finds none.
func (h history) rivalsOf(selected string, current typeChoice) rivals {
	r := rivals{selected: selected}
	for _, past := range h {
		then, existed := past.types[selected]
		for _, name := range slices.Sorted(maps.Keys(past.types)) {
			fields := past.types[name]
			_, remains := current[name]
			switch {
			case name == selected || fields == nil:
			case !existed && !remains: // a renamed type, or another union
			case existed && then.has(fields, false): // the decoder has named the type
			case current[selected].has(fields, true):
				r.list = append(r.list, rival{past, name})
			}
		}
	}
	return r
}

// reject returns an error if the decoder prints an object without typeMember for a rival.
func (r rivals) reject(object *input.Value) error {
	for _, other := range r.list {
		then, existed := other.types[r.selected]
		if other.types[other.name].canBePrintedAs(object) && !(existed && then.accepts(object)) {
			return fmt.Errorf("the value is ambiguous, because it has the fields of %.200s in version %d", other.name, other.version)
		}
	}
	return nil
}
