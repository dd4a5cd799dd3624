package kraft

import (
	"fmt"
	"math"
	"reflect"
)

// Field is a field of a record, for display. encoding/json can marshal its value. A list is a []any, and a nested
// struct is a map[string]any.
type Field struct {
	Name  string
	Value any
}

// Fields returns the fields of a decoded record as kafka-dump-log prints them. They include secrets.
func (r Record) Fields() []Field { return displayFields(reflect.ValueOf(r.Data), int(r.Version)) }

func displayFields(v reflect.Value, version int) []Field {
	var fields []Field
	for i, f := range schemas()[v.Type()] {
		if f.stored(v.Field(i), version) {
			fields = append(fields, Field{f.name, displayValue(v.Field(i), version)})
		}
	}
	return fields
}

func displayValue(v reflect.Value, version int) any {
	switch x := v.Interface().(type) {
	case UUID:
		return x.String()
	case []byte:
		return append([]byte{}, x...) // never null
	case float64:
		if math.IsNaN(x) || math.IsInf(x, 0) {
			return fmt.Sprint(x) // JSON has no such numbers
		}
	}
	switch v.Kind() {
	case reflect.Slice:
		list := make([]any, v.Len())
		for i := range list {
			list[i] = displayValue(v.Index(i), version)
		}
		return list
	case reflect.Struct:
		object := map[string]any{}
		for _, f := range displayFields(v, version) {
			object[f.Name] = f.Value
		}
		return object
	default:
		return v.Interface()
	}
}
