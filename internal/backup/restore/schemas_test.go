package restore

import (
	"context"
	"errors"
	"testing"

	"github.com/chronik-stream/chronik/internal/schema"
)

// oneSchema is a Registry in which every key names the same schema.
type oneSchema struct {
	Registry
	schema *Schema
}

func (r oneSchema) LookUp(schema.Key) (*Schema, error) { return r.schema, nil }

func TestACopiedSchemaMaySpellALiteralInAnotherWay(t *testing.T) {
	file := func(literal string) string {
		return "message M {\n  optional T f = 1 [default = " + literal + "];\n}\n"
	}
	for _, shape := range []func(text string) *Schema{
		func(text string) *Schema { return &Schema{Type: schema.Protobuf, Text: text} },
		func(text string) *Schema {
			return &Schema{Type: schema.Protobuf, Dependencies: []schema.Dependency{{Name: "m.proto", Text: text}}}
		},
	} {
		for _, test := range []struct {
			point, cluster string
			want           error
		}{
			{"1e+30", "1e30", nil},
			{`"\u00A0"`, "\"\u00a0\"", nil},
			{"0", "-0.0", nil},
			{"1e+30", "1e31", errOtherSchema},
			{`"1e+30"`, `"1e30"`, errOtherSchema},
		} {
			check := &schemaCheck{
				ours:   func(context.Context, schema.Key) (*Schema, error) { return shape(file(test.cluster)), nil },
				theirs: pointRegistry{Registry: oneSchema{schema: shape(file(test.point))}},
				same:   map[schema.Key]bool{},
			}
			if err := check.compare(t.Context(), schema.Key{ID: 1}); !errors.Is(err, test.want) {
				t.Errorf("%s and %s: %v, want %v", test.point, test.cluster, err, test.want)
			}
		}
	}
}
