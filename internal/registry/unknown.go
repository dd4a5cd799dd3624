package registry

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/registry/state"
)

// rejectUnknown returns an error if the body has a member that is not null, and for which a type has no field.
func (c *call) rejectUnknown(t reflect.Type) error {
	var body any
	if err := c.decode(&body); err != nil {
		return err
	}
	if path := unknownMember(body, t); path != nil {
		return unsupportedSetting(strings.Join(path, "."), "; check its spelling, or remove it")
	}
	return nil
}

// unknownMember returns the path of the first such member in a decoded value, or nil.
func unknownMember(value any, t reflect.Type) []string {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if elements, ok := value.([]any); ok && t.Kind() == reflect.Slice {
		for _, element := range elements {
			if path := unknownMember(element, t.Elem()); path != nil {
				return path
			}
		}
	}
	members, ok := value.(map[string]any)
	if !ok || t.Kind() != reflect.Struct {
		return nil
	}
	types := map[string]reflect.Type{}
	for _, field := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" {
			types[name] = field.Type
		}
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		switch {
		case members[name] == nil:
		case name == "empty" && t == reflect.TypeFor[state.RuleSet](): // Java's client serializes the result of isEmpty
		case types[name] == nil:
			return []string{name}
		default:
			if path := unknownMember(members[name], types[name]); path != nil {
				return append([]string{name}, path...)
			}
		}
	}
	return nil
}
