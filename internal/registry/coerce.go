package registry

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"strconv"
	"strings"
)

// unmarshal is json.Unmarshal with the conversions of Confluent's parser: numbers and Booleans may be in quotes,
// Booleans may be integers, and strings may be numbers or Booleans. Tools that fill in templates rely on them.
func unmarshal(body []byte, target any) error {
	err := json.Unmarshal(body, target)
	if !errors.As(err, new(*json.UnmarshalTypeError)) {
		return err
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	var value any
	if err := decoder.Decode(&value); err != nil {
		return err
	}
	converted, err := json.Marshal(coerce(value, reflect.TypeOf(target)))
	if err != nil {
		return err
	}
	reflect.ValueOf(target).Elem().SetZero()
	return json.Unmarshal(converted, target)
}

// coerce converts the scalars in a decoded value to the kinds that a type has for them, where that is possible.
func coerce(value any, t reflect.Type) any {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch v := value.(type) {
	case map[string]any:
		coerceMembers(v, t)
	case []any:
		for i := 0; i < len(v) && t.Kind() == reflect.Slice; i++ {
			v[i] = coerce(v[i], t.Elem())
		}
	case string:
		return coerceString(v, t.Kind())
	case json.Number:
		if t.Kind() == reflect.String {
			return v.String()
		}
		if t.Kind() == reflect.Bool && !strings.ContainsAny(v.String(), ".eE") {
			return v != "0" && v != "-0"
		}
	case bool:
		if t.Kind() == reflect.String {
			return strconv.FormatBool(v)
		}
	}
	return value
}

func coerceMembers(members map[string]any, t reflect.Type) {
	switch t.Kind() {
	case reflect.Map:
		for name, member := range members {
			members[name] = coerce(member, t.Elem())
		}
	case reflect.Struct:
		for _, field := range reflect.VisibleFields(t) {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if member, present := members[name]; present {
				members[name] = coerce(member, field.Type)
			}
		}
	}
}

func coerceString(text string, kind reflect.Kind) any {
	trimmed, isInteger := strings.TrimSpace(text), kind == reflect.Int32 || kind == reflect.Int64
	switch n, err := strconv.ParseInt(trimmed, 10, 64); {
	case isInteger && err == nil:
		return n
	case kind == reflect.Bool && (strings.EqualFold(trimmed, "true") || strings.EqualFold(trimmed, "false")):
		return strings.EqualFold(trimmed, "true")
	case trimmed == "" && (isInteger || kind == reflect.Bool):
		return nil
	}
	return text
}
