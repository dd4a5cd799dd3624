package kraft

import (
	"reflect"
	"strconv"
	"strings"
	"sync"
)

// fieldSchema is a struct field with its parsed tags, which types.go describes.
type fieldSchema struct {
	name       string // as kafka-dump-log prints it
	since      int
	tag        int // or untagged
	nullable   bool
	defaultInt int64
}

const untagged = -1

// schemas has the fields of every record type and nested struct. A process that reads no KRaft data never builds it.
var schemas = sync.OnceValue(func() map[reflect.Type][]fieldSchema {
	all := map[reflect.Type][]fieldSchema{}
	for _, k := range kinds {
		addSchema(all, reflect.TypeOf(k.zero))
	}
	return all
})

func addSchema(all map[reflect.Type][]fieldSchema, t reflect.Type) {
	if t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || all[t] != nil {
		return
	}
	initialisms := strings.NewReplacer("ID", "Id", "ISR", "Isr", "ELR", "Elr")
	for f := range t.Fields() {
		number := func(key string, absent int) int {
			if n, err := strconv.Atoi(f.Tag.Get(key)); err == nil {
				return n
			}
			return absent
		}
		name := initialisms.Replace(f.Name)
		all[t] = append(all[t], fieldSchema{
			name:       strings.ToLower(name[:1]) + name[1:],
			since:      number("since", 0),
			tag:        number("tag", untagged),
			nullable:   f.Tag.Get("default") == "null",
			defaultInt: int64(number("default", 0)),
		})
		addSchema(all, f.Type)
	}
}

func (f fieldSchema) isDefault(v reflect.Value) bool {
	switch {
	case v.CanInt():
		return v.Int() == f.defaultInt
	case v.Kind() == reflect.Slice && !f.nullable:
		return v.Len() == 0
	default:
		return v.IsZero()
	}
}

// stored reports whether a record of the version contains the field if its value is v.
func (f fieldSchema) stored(v reflect.Value, version int) bool {
	return f.since <= version && (f.tag == untagged || !f.isDefault(v))
}
