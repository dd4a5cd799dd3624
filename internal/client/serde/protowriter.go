package serde

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// protoWriter writes Protobuf's JSON mapping, with the schema's field names and with default values. Unlike protojson,
// it shows unknown fields, and continues after a value that has no JSON form.
type protoWriter struct {
	jsonWriter
	protoDecoder
	unpacking int  // the number of enclosing Any messages
	plain     bool // an enclosing well-known type is invalid
	exact     bool // a decimal appears as its fields if its number would be encoded with other bytes
	inexact   bool // there is such a decimal
}

func (w *protoWriter) message(m protoreflect.Message) {
	descriptor := m.Descriptor()
	var problem error
	switch name := descriptor.FullName(); {
	case w.plain || len(m.GetUnknown()) > 0:
	case name == confluentDecimal:
		if w.decimalNumber(m) {
			return
		}
	case hasSpecialForm(descriptor):
		if problem = w.wellKnown(m); problem == nil {
			return
		}
	}
	w.raw("{")
	if problem != nil {
		w.mark(problem.Error())
		w.plain = true
		defer func() { w.plain = false }()
	}
	w.fields(m)
	w.raw("}")
}

// decimalNumber writes a decimal as a number. It reports false, and writes nothing, if no number represents the decimal.
func (w *protoWriter) decimalNumber(m protoreflect.Message) bool {
	unscaled, hasValue := fieldOf[[]byte](m, "value")
	scale, hasScale := fieldOf[int32](m, "scale")
	if !hasValue || !hasScale {
		return false
	}
	if len(unscaled) <= maxDecimalSize {
		n := signedInteger(unscaled)
		precision, _ := fieldOf[uint32](m, "precision")
		digits := uint32(len(new(big.Int).Abs(n).String()))
		if precision > 0 && digits > precision { // Java rounds such a value, and other clients do not
			return false
		}
		if precision != digits || !bytes.Equal(unscaled, twosComplement(n)) {
			w.inexact = true
			if w.exact {
				return false
			}
		}
	}
	w.decimal(unscaled, int64(scale))
	return true
}

func fieldOf[T any](m protoreflect.Message, name protoreflect.Name) (value T, ok bool) {
	if field := m.Descriptor().Fields().ByName(name); field != nil {
		value, ok = m.Get(field).Interface().(T)
	}
	return value, ok
}

// wellKnown writes nothing if it fails.
func (w *protoWriter) wellKnown(m protoreflect.Message) error {
	if m.Descriptor().Name() == "Any" {
		return w.unpack(m)
	}
	spaced, err := marshalSpecial(m)
	if err != nil {
		return fmt.Errorf("invalid %s", m.Descriptor().FullName())
	}
	var compact bytes.Buffer // protojson varies its white space
	err = json.Compact(&compact, spaced)
	escapeKey := func(key []byte) []byte { return bytes.Replace(key, []byte("@"), []byte(`\u0040`), 1) } // as dataKey does
	w.out = append(w.out, undecodedPattern.ReplaceAllFunc(compact.Bytes(), escapeKey)...)
	return err
}

func (w *protoWriter) unpack(packed protoreflect.Message) error {
	const maxUnpacking = 16 // each level copies the rest of the record
	url, _ := fieldOf[string](packed, "type_url")
	data, _ := fieldOf[[]byte](packed, "value")
	if url == "" && len(data) == 0 {
		w.raw("{}")
		return nil
	}
	kind, err := w.types.FindMessageByURL(url)
	if err != nil {
		return fmt.Errorf("the schema has no type %.200s", url)
	}
	m := kind.New()
	if w.unpacking == maxUnpacking || w.unmarshal(data, m) != nil {
		return fmt.Errorf("invalid or too deeply nested %s", m.Descriptor().FullName())
	}
	w.unpacking++
	w.raw(`{"@type":`)
	w.string(url)
	if hasSpecialForm(m.Descriptor()) {
		w.key("value")
		w.message(m)
	} else {
		w.fields(m)
	}
	w.raw("}")
	w.unpacking--
	return nil
}

func (w *protoWriter) fields(m protoreflect.Message) {
	unknown := map[protowire.Number][]wireField{}
	occurrences, _ := splitFields(m.GetUnknown()) // they have been parsed before
	for _, f := range occurrences {
		unknown[f.number] = append(unknown[f.number], f)
	}
	declared := m.Descriptor().Fields()
	for i := range declared.Len() {
		if field := declared.Get(i); m.Has(field) || !field.HasPresence() && unknown[field.Number()] == nil {
			w.field(field, m.Get(field))
		}
	}
	var extensions []protoreflect.FieldDescriptor
	for field := range m.Range {
		if field.IsExtension() {
			extensions = append(extensions, field)
		}
	}
	slices.SortFunc(extensions, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	for _, field := range extensions {
		w.field(field, m.Get(field))
	}
	for _, number := range slices.Sorted(maps.Keys(unknown)) {
		reason := fmt.Sprintf("%s has no field %d", m.Descriptor().Name(), number)
		if field := declared.ByNumber(number); field != nil {
			reason = fmt.Sprintf("field %s is not a valid %s", field.Name(), field.Kind())
		}
		w.key(fmt.Sprintf("#%d", number))
		w.unknown(reason, unknown[number])
	}
}

func (w *protoWriter) unknown(reason string, occurrences []wireField) {
	switch first := occurrences[0]; {
	case len(occurrences) > 1:
		w.raw("[")
		for one := range slices.Chunk(occurrences, 1) {
			w.comma()
			w.unknown(reason, one)
		}
		w.raw("]")
	case first.kind == protowire.VarintType:
		n, _ := protowire.ConsumeVarint(first.value)
		w.undecodedNumber(reason, int64(n))
	default:
		w.undecoded(reason, first.value)
	}
}

func (w *protoWriter) field(field protoreflect.FieldDescriptor, v protoreflect.Value) {
	w.key(field.TextName())
	switch {
	case field.IsMap():
		var keys []protoreflect.MapKey
		for key := range v.Map().Range {
			keys = append(keys, key)
		}
		slices.SortFunc(keys, compareMapKeys)
		w.raw("{")
		for _, key := range keys {
			w.dataKey(key.String())
			w.singular(field.MapValue(), v.Map().Get(key))
		}
		w.raw("}")
	case field.IsList():
		w.raw("[")
		for i := range v.List().Len() {
			w.comma()
			w.singular(field, v.List().Get(i))
		}
		w.raw("]")
	default:
		w.singular(field, v)
	}
}

func compareMapKeys(a, b protoreflect.MapKey) int {
	switch a.Interface().(type) {
	case int32, int64:
		return cmp.Compare(a.Int(), b.Int())
	case uint32, uint64:
		return cmp.Compare(a.Uint(), b.Uint())
	}
	return cmp.Compare(a.String(), b.String())
}

func (w *protoWriter) singular(field protoreflect.FieldDescriptor, v protoreflect.Value) {
	switch value := v.Interface().(type) {
	case protoreflect.Message:
		w.message(value)
	case protoreflect.EnumNumber:
		switch symbol := field.Enum().Values().ByNumber(value); {
		case field.Enum().FullName() == "google.protobuf.NullValue":
			w.raw("null")
		case symbol != nil:
			w.string(string(symbol.Name()))
		default:
			w.raw(v.String())
		}
	case string:
		w.text([]byte(value))
	case []byte:
		w.string(base64.StdEncoding.EncodeToString(value))
	case int64, uint64:
		w.string(v.String())
	case float32:
		w.out = append(w.out, floatJSON(value)...)
	case float64:
		w.out = append(w.out, floatJSON(value)...)
	default:
		w.raw(v.String())
	}
}
